package sim_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/tests/sim"
	"github.com/redlatch/redlatch/tests/workload"
)

var evictedRoles = map[sim.Fault]workload.KeyRole{
	holdersEvicted: workload.HoldersKey,
	queueEvicted:   workload.QueueKey,
	stateEvicted:   workload.StateKey,
	slotsEvicted:   workload.SlotsKey,
}

// A nodeKey is a key on one node.
type nodeKey struct {
	node *sim.Node
	name string
}

// evict deletes a random key on which no guarantee depends, and returns it with the holders that it had.
func (r *run) evict(fault sim.Fault) (evicted nodeKey, holders map[string]time.Duration) {
	var candidates []nodeKey
	for _, node := range r.network.Nodes {
		for _, name := range node.Keys() {
			key := nodeKey{node, name}
			if workload.RoleOf(name) == evictedRoles[fault] && (r.broken == keysEvicted || r.isExpendable(key)) {
				candidates = append(candidates, key)
			}
		}
	}
	if len(candidates) == 0 {
		return nodeKey{}, nil
	}

	evicted = pick(r.random, candidates...)
	holders = evicted.holders()
	evicted.command("DEL")
	r.stats.Count(fault)
	return evicted, holders
}

// isExpendable reports whether the guarantees hold without the key. Waiters join the queue again by themselves.
// Slots are never expendable, so runs that evict them do not check them.
func (r *run) isExpendable(key nodeKey) bool {
	switch workload.RoleOf(key.name) {
	case workload.HoldersKey:
		for id, ttl := range key.holders() {
			if !r.isOnOtherMajority(key, id, ttl) {
				return false
			}
		}
	case workload.StateKey:
		// The clock replaces a token once it is ahead by more than a new token may lag it. Versions keep a delayed
		// Extend from shortening a lock.
		text, _ := key.command("HGET", "token").(string)
		token, _ := strconv.ParseInt(text, 10, 64)
		isVersion := func(field any) bool { return strings.HasPrefix(field.(string), "version:") }
		return key.node.Clock.Now().Sub(time.UnixMicro(token)) > second+2*r.cluster.ClockSkew &&
			!slices.ContainsFunc(key.command("HKEYS").([]any), isVersion)
	}
	return true
}

// isOnOtherMajority reports whether a majority of the nodes, not counting that of key, keeps a holder for ttl.
func (r *run) isOnOtherMajority(key nodeKey, id string, ttl time.Duration) bool {
	count := 0
	for _, node := range r.network.Nodes {
		if left, ok := (nodeKey{node, key.name}).holders()[id]; ok && node != key.node && left >= ttl {
			count++
		}
	}
	return count > len(r.network.Nodes)/2
}

func (k nodeKey) command(name string, args ...string) any {
	reply, _ := k.node.Command(append([]string{name, k.name}, args...)...)
	return reply
}

// holders returns the holders in a lock's first key, with the time that each has left.
func (k nodeKey) holders() map[string]time.Duration {
	holders := map[string]time.Duration{}
	if id, isMutex := k.command("GET").(string); isMutex {
		ttl := k.command("PTTL").(int)
		holders[id] = time.Duration(ttl) * ms
	}

	members, _ := k.command("ZRANGE", "0", "-1", "WITHSCORES").([]any)
	for member := range slices.Chunk(members, 2) {
		expiry, _ := strconv.ParseFloat(member[1].(string), 64)
		if left := time.UnixMilli(int64(expiry)).Sub(k.node.Clock.Now()); left > 0 {
			holders[member[0].(string)] = left
		}
	}
	return holders
}

// checkRepairs makes single nodes forget locks that are held, until ctx ends. Each holder must restore its lock in
// time, unless it has released it by then.
func (r *run) checkRepairs(ctx context.Context) {
	for backoff.Sleep(ctx, r.random.between(0, second)) {
		key, holders := r.evict(holdersEvicted)
		if len(holders) == 0 || !backoff.Sleep(ctx, r.maxRepairTime()) {
			continue
		}

		restored := key.holders()
		time.Sleep(r.roundTrip()) // a release may have reached only this node so far
		for id := range holders {
			switch _, isRestored := restored[id]; {
			case !r.isOnOtherMajority(key, id, 0):
			case isRestored:
				r.stats.Count(holderRepaired)
			default:
				r.violated(ruleRepair, "%v still lacks %s in %q after %v", key.node, id, key.name, r.maxRepairTime())
			}
		}
	}
}
