package cluster

import (
	"container/heap"
	"context"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/quorum"
)

// maxRetries is how many retries in the background a set keeps. What is dropped above it ends by its TTL on the node.
const maxRetries = 4096

// An agenda has a timer for each live lease, and for each release that is to be sent again. One time.Timer serves them all.
type agenda struct {
	set *Set

	mu      sync.Mutex
	timers  timers
	retries int  // how many of them are
	closed  bool // nothing is tried again
	timer   *time.Timer
	rings   quorum.Time // when that does; 0: it does not
	looks   quorum.Time // when the two clocks are compared next
	apart   quorum.Time // how far the wall clock was ahead the last time
	suspect quorum.Time // until when a lease may end by the wall clock before it does by the other
}

// A lease is held on the nodes of a set, and ends at a deadline.
type lease interface {
	// Act does what is due, and sets the lease's timer again.
	Act()
	// Hear takes a message to holders, which may concern the lease, and ends the lease if one of the clocks has passed its deadline.
	Hear(message string)
	// Close ends the lease, and returns when it has been given back or ctx ends.
	Close(ctx context.Context) error
}

// A Timer is an entry of the agenda, to whose mutex its fields belong.
type Timer struct {
	at    quorum.Time
	place int   // in the heap, from 1; 0: it is not there
	lease lease // nil: it is a retry
	early bool  // a lease may act a little earlier, together with others; a retry has been hurried

	node  *Node
	retry func(hurried bool)
}

// timers is a heap, the earliest first.
type timers []*Timer

func (ts timers) Len() int           { return len(ts) }
func (ts timers) Less(i, j int) bool { return ts[i].at < ts[j].at }
func (ts timers) Swap(i, j int)      { ts[i], ts[j], ts[i].place, ts[j].place = ts[j], ts[i], j+1, i+1 }
func (ts *timers) Push(t any)        { *ts, t.(*Timer).place = append(*ts, t.(*Timer)), len(*ts)+1 }
func (ts *timers) Pop() any {
	last := len(*ts) - 1
	t := (*ts)[last]
	(*ts)[last], *ts, t.place = nil, (*ts)[:last], 0
	return t
}

// Add registers a live lease with its first timer; false: the set is closed.
func (a *agenda) Add(l lease, t *Timer, at quorum.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.set.Calls.closed.Load() {
		return false
	}
	*t = Timer{at: at, lease: l, early: true}
	heap.Push(&a.timers, t)
	a.arm()
	return true
}

// Postpone sets a lease's timer to another time.
func (a *agenda) Postpone(t *Timer, at quorum.Time, early bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t.at, t.early = at, early
	heap.Fix(&a.timers, t.place-1)
	a.arm()
}

// Remove drops the timer of a lease that has ended. The common one may go off once more, for nobody.
func (a *agenda) Remove(t *Timer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	heap.Remove(&a.timers, t.place-1)
}

// Retry calls retry at that time, or hurried before if the node answers again or the set is closed. It returns false if too much
// waits already, or Close has given up.
func (a *agenda) Retry(n *Node, at quorum.Time, retry func(hurried bool)) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed || a.retries >= maxRetries {
		return false
	}
	a.retries++
	heap.Push(&a.timers, &Timer{at: at, node: n, retry: retry})
	a.arm()
	return true
}

// hurry moves the retries of a node, or with nil of all nodes, to that time. It reports whether any retry waits.
func (a *agenda) hurry(n *Node, to quorum.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.timers {
		if t.lease == nil && (n == nil || t.node == n) {
			t.at, t.early = to, true
		}
	}
	heap.Init(&a.timers)
	a.arm()
	return a.retries > 0
}

// retryAll makes all retries now, and reports whether there were any.
func (a *agenda) retryAll() bool {
	defer a.fire()
	return a.hurry(nil, 1)
}

// close drops all retries; what they would have removed ends by its TTL.
func (a *agenda) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timers, a.closed = nil, true; a.timer != nil {
		a.timer.Stop()
	}
}

// Grace is how much earlier than due a lease may be extended, so that many go together.
func (a *agenda) Grace() quorum.Time { return int64(a.set.Opt.ExtensionCadence / 64) }

// arm sets the common timer for the first entry, or for the next look at the clocks. It is called with mu held.
func (a *agenda) arm() {
	if len(a.timers) == 0 || a.rings != 0 && a.rings <= a.timers[0].at {
		return
	}
	now := a.set.Mono()
	if a.looks <= now { // fire has looked, or nothing was there to look for
		a.looks = now + int64(min(time.Second, a.set.Opt.Expiry/10))
	}
	a.rings = min(a.timers[0].at, a.looks)
	if d := time.Duration(a.rings - now); a.timer == nil {
		a.timer = time.AfterFunc(d, a.fire)
	} else {
		a.timer.Reset(d)
	}
}

// fire does what is due.
func (a *agenda) fire() {
	a.set.Calls.Begun()
	defer a.set.Calls.Ended()
	now := a.set.Now()
	var due []Timer
	a.mu.Lock()
	for len(a.timers) > 0 {
		t := a.timers[0]
		if t.at > now.Mono && (t.lease == nil || !t.early || t.at > now.Mono+a.Grace()) {
			break
		}
		if due = append(due, *t); t.lease == nil {
			a.retries--
			heap.Pop(&a.timers)
		} else {
			t.at = quorum.Never // until it has acted
			heap.Fix(&a.timers, 0)
		}
	}
	suspicious := now.Mono >= a.looks && a.suspicious(now)
	a.rings = 0
	a.arm()
	a.mu.Unlock()
	for _, t := range due {
		if t.lease == nil {
			t.retry(t.early)
		} else {
			t.lease.Act()
		}
	}
	if suspicious {
		a.Hear("")
	}
}

// suspicious compares the two clocks, and reports whether they have moved apart within the last Expiry: a lease that was taken
// before may end by the wall clock at any time. It is called with mu held.
func (a *agenda) suspicious(now quorum.Moment) bool {
	if apart := now.Wall - now.Mono; time.Duration(apart-a.apart).Abs() > time.Millisecond {
		a.apart, a.suspect = apart, now.Mono+int64(a.set.Opt.Expiry)
	}
	return now.Mono <= a.suspect
}

// leases returns the live leases.
func (a *agenda) leases() (all []lease) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.timers {
		if t.lease != nil {
			all = append(all, t.lease)
		}
	}
	return all
}

// Hear and Rouse make the live leases an [Audience].
func (a *agenda) Hear(message string) {
	for _, l := range a.leases() {
		l.Hear(message)
	}
}

func (a *agenda) Rouse() {} // holders need no message
