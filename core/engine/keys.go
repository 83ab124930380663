package engine

import (
	"slices"

	"github.com/redlatch/redlatch/internal/keys"
)

// MaxKeySize is the most bytes that a lock's key may have. Each call repeats the key about ten times, so a huge name,
// which may come from a request, could fill the memory of the client and the server.
const MaxKeySize = 16 << 10

// numCommonKeys is the number of keys that every kind of lock has.
const numCommonKeys = 5

// nameKeys returns the lock's own keys, and those of the script that acquires it. key is the key prefix and the name.
func (s *Spec) nameKeys(key string) (own, acquire []string) {
	count := numCommonKeys + len(s.RivalKeys)
	if s.ExtraKey != "" {
		count++
	}
	namer := keys.NewNamer(key, count)

	acquire = append(make([]string, 0, count), namer.Key("", s.HoldersKey))
	for _, suffix := range []string{keys.State, keys.Queue, keys.Waiters, keys.Tombstones} {
		acquire = append(acquire, namer.Key(s.KeyGroup, suffix))
	}
	own = slices.Clip(acquire)

	for _, suffix := range s.RivalKeys {
		acquire = append(acquire, namer.Key("", suffix))
	}
	if s.ExtraKey == "" {
		return own, acquire
	}

	extra := namer.Key(s.KeyGroup, s.ExtraKey)
	return slices.Clip(append(own, extra)), append(acquire, extra)
}

// heldKeys returns the keys that exist for as long as the lock is held; see lua/held.lua. They are holdersKey and,
// if the lock has any state, stateKey and the kind's extra key.
func (r *Resource) heldKeys() []string {
	hasState := r.spec.Fenced || r.timing.isFixed() || r.engine.opts.RestartGuard != 0 || r.spec.ExtraKey != ""
	if !hasState {
		return r.keys[:1:1]
	}
	return slices.Concat(r.keys[:2], r.keys[numCommonKeys:])
}

func (r *Resource) rivalKeys() []string { return r.acquireKeys[numCommonKeys:][:len(r.spec.RivalKeys)] }

// shard names the servers that have the lock, one for each node. It is never empty.
func (r *Resource) shard() (name string) {
	for _, n := range r.nodes {
		name += n.Shard(r.keys[0]) + ";"
	}
	return name
}
