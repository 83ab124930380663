package engine

import (
	"container/list"
	"maps"
	"slices"

	"github.com/redlatch/redlatch/internal/tuning"
)

// A rotation lists the held locks, and decides whose turn it is to be checked. It is not safe for concurrent use.
//
// One shard of a cluster can lose its locks without the others doing so. So each shard has its own list, and gets a
// check in every interval. A lock joins such a list only at the next round of checks, which most do not live to see.
type rotation struct {
	positions map[*heldLock]position
	recent    list.List             // the locks that have no shard yet; the oldest is first
	shards    map[string]*list.List // the others; the one that was checked longest ago is first. No list is empty.
}

// A position is where a rotation has a lock.
type position struct {
	element *list.Element
	shard   string // empty for a recent lock
}

func newRotation() *rotation {
	return &rotation{positions: map[*heldLock]position{}, shards: map[string]*list.List{}}
}

func (r *rotation) isEmpty() bool { return len(r.positions) == 0 }

func (r *rotation) add(h *heldLock) {
	r.positions[h] = position{element: r.recent.PushBack(h)}
}

// remove reports whether h was in the rotation.
func (r *rotation) remove(h *heldLock) bool {
	p, ok := r.positions[h]
	if !ok {
		return false
	}
	delete(r.positions, h)

	if p.shard == "" {
		r.recent.Remove(p.element)
		return true
	}
	locks := r.shards[p.shard]
	locks.Remove(p.element)
	if locks.Len() == 0 {
		delete(r.shards, p.shard)
	}
	return true
}

// moveToBack makes h the last lock to be checked on shard, which must not be empty. It ignores a lock that has been
// removed.
func (r *rotation) moveToBack(h *heldLock, shard string) {
	if !r.remove(h) {
		return
	}
	if r.shards[shard] == nil {
		r.shards[shard] = list.New()
	}
	r.positions[h] = position{element: r.shards[shard].PushBack(h), shard: shard}
}

// needingShard returns the locks that have been added since the last round of checks.
func (r *rotation) needingShard() (locks []*heldLock) {
	for element := r.recent.Front(); element != nil; element = element.Next() {
		locks = append(locks, element.Value.(*heldLock))
	}
	return locks
}

// due returns the first lock of every shard, then the second, and so on, until it has tuning.MaxChecksPerInterval
// locks and one of each shard.
func (r *rotation) due() (locks []*heldLock) {
	var next []*list.Element
	for _, shard := range r.sortedShards() {
		next = append(next, shard.Front())
	}

	limit := max(tuning.MaxChecksPerInterval, len(next))
	for ; len(next) > 0 && len(locks) < limit; next = next[1:] {
		locks = append(locks, next[0].Value.(*heldLock))
		if following := next[0].Next(); following != nil {
			next = append(next, following)
		}
	}
	return locks
}

func (r *rotation) all() []*heldLock {
	locks := make([]*heldLock, 0, len(r.positions))
	for _, l := range append(r.sortedShards(), &r.recent) {
		for element := l.Front(); element != nil; element = element.Next() {
			locks = append(locks, element.Value.(*heldLock))
		}
	}
	return locks
}

// sortedShards returns the shards' lists in a fixed order, so that simulations can be repeated.
func (r *rotation) sortedShards() (lists []*list.List) {
	for _, shard := range slices.Sorted(maps.Keys(r.shards)) {
		lists = append(lists, r.shards[shard])
	}
	return lists
}
