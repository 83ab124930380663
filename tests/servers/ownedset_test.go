package servers_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/owned"
)

func ownedSet(p *redlatch.Provider, names ...string) *owned.Set {
	var locks []*owned.Lock
	for _, name := range names {
		locks = append(locks, p.OwnedLock(name))
	}
	return owned.All(locks...)
}

// One process of each client waits for a set that spans all the shards, and another process renews and releases it.
func TestOwnedSetSpansTheShardsOfACluster(t *testing.T) {
	t.Parallel()
	ctx, cluster := testContext(t), startCluster(t, time.Hour)
	other := goRedisClient.connect(t, nil, cluster.endpoint())
	taken := other.OwnedLock(shardTags[1])
	if _, err := taken.TryAcquire(ctx, "first", time.Minute, nil); err != nil {
		t.Fatal(err)
	}

	var holders atomic.Int64
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, c := range clusterClients {
		names := slices.Concat(shardTags[i:], shardTags[:i])
		set, owner := ownedSet(c.connect(t, nil, cluster.endpoint()), names...), fmt.Sprint("owner-", i)
		wg.Go(func() {
			if _, err := set.Acquire(ctx, owner, time.Minute, nil); err != nil {
				t.Errorf("%s: %v", c.name, err)
				return
			}
			if holders.Add(1) > 1 {
				t.Errorf("%s shares the set", c.name)
			}
			for shard, primary := range cluster.primaries {
				if !primary.hasKey(t, shardTags[shard]) {
					t.Errorf("%s: shard %d does not have its lock", c.name, shard)
				}
			}

			_, err := ownedSet(other, names...).Renew(ctx, owner, time.Minute)
			holders.Add(-1)
			if err := errors.Join(err, ownedSet(other, names...).Release(ctx, owner)); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		})
	}

	awaitWaiters(t, other.Mutex(taken.Name()), len(clusterClients))
	if err := taken.Release(ctx, "first"); err != nil {
		t.Error(err)
	}
}

// Each process exits as soon as Shutdown has returned, which is at a random moment in its calls.
// Checks docs/guarantees.md#an-owned-set-is-whole-or-free.
func TestShutdownLeavesEachOwnedSetWholeOrFree(t *testing.T) {
	t.Parallel()
	const processes, callsEach, setSize = 30, 8, 10
	servers := startServers(t, 3, nil)
	var interrupted atomic.Int64

	for process := range processes {
		nodes := servers[:1+process%2*2] // one or three
		alive, exit := context.WithCancel(t.Context())
		var scripters []core.Scripter
		for _, s := range nodes {
			scripters = append(scripters, exitingNode{allClients[process%len(allClients)].dial(t, s.endpoint()), alive})
		}
		p := newProvider(t, nil, scripters...)
		key := func(call, member int) string { return fmt.Sprint(process, "/", call, "/", member) }

		errs := make([]error, callsEach)
		var calls sync.WaitGroup
		var running atomic.Int64
		for call := range callsEach {
			var names []string
			for member := range setSize {
				names = append(names, key(call, member))
			}
			running.Add(1)
			calls.Go(func() {
				defer running.Add(-1)
				_, errs[call] = ownedSet(p, names...).TryAcquire(t.Context(), "owner", time.Hour, nil)
			})
		}

		time.Sleep(rand.N(20 * time.Millisecond))
		interrupted.Add(running.Load())
		if err := p.Shutdown(testContext(t)); err != nil {
			t.Error(err)
		}
		exit()
		calls.Wait()

		for call, err := range errs {
			for member := range setSize {
				lacksLock := func(s *server) bool { return !s.hasKey(t, key(call, member)) }
				copies := len(slices.DeleteFunc(slices.Clone(nodes), lacksLock))
				if (err == nil && copies <= len(nodes)/2) || (err != nil && copies > 0) {
					t.Errorf("%s is on %d of %d nodes after the error %v", key(call, member), copies, len(nodes), err)
				}
			}
		}
	}

	t.Logf("Shutdown began during %d of %d calls", interrupted.Load(), processes*callsEach)
	if interrupted.Load() == 0 {
		t.Error("every call had finished before Shutdown")
	}
}

// An exitingNode takes 5 ms for each call, and sends nothing once its process has exited.
type exitingNode struct {
	core.Scripter
	process context.Context
}

func (n exitingNode) EvalSha(ctx context.Context, sha1 string, keys, args []string) (any, error) {
	time.Sleep(5 * time.Millisecond)
	if n.process.Err() != nil {
		return nil, core.ErrClosed
	}
	return n.Scripter.EvalSha(ctx, sha1, keys, args)
}
