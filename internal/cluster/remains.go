package cluster

import (
	"context"
	"slices"
	"sync"
	"time"
)

// A hold that is over stands on a node until its removal has been confirmed: a release that returned at a majority is on its
// way to the other nodes, an attempt that was given up is being undone, a waiter that left is taken out of the line. The next
// call of this process may overtake the removal, and is then refused by what nobody holds. So each node notes what is being
// removed from it, by lock, and a refusal that meets such remains does not count as others'.

// remains is what this process is removing from a node.
type remains struct {
	mu   sync.Mutex
	life time.Duration         // after which a removal is not waited for: the hold's own TTL has ended it
	of   map[string][]*Removal // by lock
}

// A Removal is the way of one hold from a node, from the hold's end until the node has confirmed or nothing is sent any more.
type Removal struct {
	began time.Time
	ended chan struct{} // nil: nobody waits for it
}

// Begin notes that m is under way.
func (r *remains) Begin(lock string, m *Removal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.began, r.of[lock] = time.Now(), append(r.of[lock], m)
}

// End notes that m is over, if it was under way.
func (r *remains) End(lock string, m *Removal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if all := slices.DeleteFunc(r.of[lock], func(o *Removal) bool { return o == m }); len(all) > 0 {
		r.of[lock] = all
	} else {
		delete(r.of, lock)
	}
	if m.ended != nil {
		close(m.ended)
		m.ended = nil
	}
}

// Of returns the removals of a lock that are under way.
func (r *remains) Of(lock string) (all Removals) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.of[lock] {
		if time.Since(m.began) < r.life {
			if m.ended == nil {
				m.ended = make(chan struct{})
			}
			all = append(all, m.ended)
		}
	}
	return all
}

// Removals are closed when they have ended.
type Removals []chan struct{}

// Await waits until all have, at most for d or until ctx ends, and reports whether they have.
func (all Removals) Await(ctx context.Context, d time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return !slices.ContainsFunc(all, func(ended chan struct{}) bool { return !await(ctx, ended) })
}
