package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A hold that is over stands on a node until its removal has been confirmed: a release that returned at a majority is on its
// way to the other nodes, an attempt that was given up is being undone, a waiter that left is taken out of the line. The next
// call of this process may overtake the removal, and is then refused by what nobody holds. So each node notes what is being
// removed from it, by lock, and a refusal that meets such remains does not count as others'.

// remains is what this process is removing from a node.
type remains struct {
	mu    sync.Mutex
	life  time.Duration         // after which a removal is not waited for: the hold's own TTL has ended it
	of    map[string][]*Removal // by lock
	count atomic.Int64          // of all locks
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
	r.count.Add(1)
}

// End notes that m is over, if it was under way.
func (r *remains) End(lock string, m *Removal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := r.of[lock]
	i := slices.Index(all, m)
	if i < 0 {
		return
	}
	r.count.Add(-1)
	if len(all) > 1 {
		r.of[lock] = slices.Delete(all, i, i+1)
	} else {
		delete(r.of, lock)
	}
	if m.ended != nil {
		close(m.ended)
	}
}

// maxLag is how many removals a node may be behind the others.
const maxLag = 16

// Lags reports whether the node answers, and has many more removals under way than a majority of the nodes. It is far away or
// slow, and cannot keep up with brief holds: their calls would fill the client's pool, and keep lasting holds from the node.
func (n *Node) Lags() bool {
	own, ahead := n.Remains.count.Load(), 0
	for _, o := range n.set.Nodes {
		if own > maxLag+2*o.Remains.count.Load() && !o.Health.failing.Load() {
			ahead++
		}
	}
	return ahead > len(n.set.Nodes)/2 && !n.Health.failing.Load()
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
