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

// A schedule has a timer for each live lease, and for each release that waits for its retry. One time.Timer serves them all.
type schedule struct {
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

// A Timer is an entry of the schedule, to whose mutex its fields belong.
type Timer struct {
	at    quorum.Time
	place int   // in the heap
	lease lease // nil: it is a retry
	early bool  // a lease may act a little earlier, together with others; a retry has been hurried

	node  *Node
	retry func(hurried bool)
}

// timers is a heap, the earliest first.
type timers []*Timer

func (ts timers) Len() int           { return len(ts) }
func (ts timers) Less(i, j int) bool { return ts[i].at < ts[j].at }
func (ts timers) Swap(i, j int) {
	ts[i], ts[j] = ts[j], ts[i]
	ts[i].place, ts[j].place = i, j
}

func (ts *timers) Push(x any) {
	t := x.(*Timer)
	t.place = len(*ts)
	*ts = append(*ts, t)
}

func (ts *timers) Pop() any {
	last := len(*ts) - 1
	t := (*ts)[last]
	(*ts)[last] = nil
	*ts = (*ts)[:last]
	return t
}

// Add registers a live lease with its first timer; false: the set is closed.
func (s *schedule) Add(l lease, t *Timer, at quorum.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.set.Calls.closed.Load() {
		return false
	}
	if s.rings == 0 { // there was nothing to look at the clocks for
		s.looks = s.set.Mono() + s.beat()
	}
	*t = Timer{at: at, lease: l, early: true}
	heap.Push(&s.timers, t)
	s.arm()
	return true
}

// Postpone sets a lease's timer to another time.
func (s *schedule) Postpone(t *Timer, at quorum.Time, early bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.at, t.early = at, early
	heap.Fix(&s.timers, t.place)
	s.arm()
}

// Remove drops the timer of a lease that has ended. The common one may go off once more, for nobody.
func (s *schedule) Remove(t *Timer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	heap.Remove(&s.timers, t.place)
}

// Retry calls retry at that time, or hurried before if the node answers again or the set is closed. It returns false if too much
// waits already, or Close has given up.
func (s *schedule) Retry(n *Node, at quorum.Time, retry func(hurried bool)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.retries >= maxRetries {
		return false
	}
	s.retries++
	heap.Push(&s.timers, &Timer{at: at, node: n, retry: retry})
	s.arm()
	return true
}

// hurry moves the retries of a node, or with nil of all nodes, to that time. It reports whether any retry waits.
func (s *schedule) hurry(n *Node, to quorum.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.timers {
		if t.lease == nil && (n == nil || t.node == n) {
			t.at, t.early = to, true
		}
	}
	heap.Init(&s.timers)
	s.arm()
	return s.retries > 0
}

// retryAll makes all retries now, and reports whether there were any.
func (s *schedule) retryAll() bool {
	defer s.fire()
	return s.hurry(nil, 1)
}

// close drops all retries; what they would have removed ends by its TTL.
func (s *schedule) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timers, s.closed = nil, true
	if s.timer != nil {
		s.timer.Stop()
	}
}

// Grace is how much earlier than due a lease may be extended, so that many go together.
func (s *schedule) Grace() quorum.Time { return int64(s.set.Opt.ExtensionCadence / 64) }

// beat is the time from one look at the clocks to the next.
func (s *schedule) beat() quorum.Time { return int64(min(time.Second, s.set.Opt.Expiry/10)) }

// arm sets the common timer for the first entry, or for the next look at the clocks. It is called with mu held.
func (s *schedule) arm() {
	if len(s.timers) == 0 || s.rings != 0 && s.rings <= s.timers[0].at {
		return
	}
	s.rings = min(s.timers[0].at, s.looks)
	if d := -s.set.Since(s.rings); s.timer == nil {
		s.timer = time.AfterFunc(d, s.fire)
	} else {
		s.timer.Reset(d)
	}
}

// fire does what is due.
func (s *schedule) fire() {
	s.set.Calls.Begun()
	defer s.set.Calls.Ended()
	now := s.set.Now()
	var due []Timer
	s.mu.Lock()
	for len(s.timers) > 0 {
		t := s.timers[0]
		if t.at > now.Mono && (t.lease == nil || !t.early || t.at > now.Mono+s.Grace()) {
			break
		}
		due = append(due, *t)
		if t.lease == nil {
			s.retries--
			heap.Pop(&s.timers)
		} else {
			t.at = quorum.Never // until it has acted
			heap.Fix(&s.timers, 0)
		}
	}
	suspicious := now.Mono >= s.looks && s.suspicious(now)
	s.rings = 0
	s.arm()
	s.mu.Unlock()
	for _, t := range due {
		if t.lease == nil {
			t.retry(t.early)
		} else {
			t.lease.Act()
		}
	}
	if suspicious {
		s.Hear("")
	}
}

// suspicious compares the two clocks, and reports whether they have moved apart within the last Expiry: a lease that was taken
// before may end by the wall clock at any time. It is called with mu held.
func (s *schedule) suspicious(now quorum.Moment) bool {
	s.looks = now.Mono + s.beat()
	if apart := now.Wall - now.Mono; time.Duration(apart-s.apart).Abs() > time.Millisecond {
		s.apart, s.suspect = apart, now.Mono+int64(s.set.Opt.Expiry)
	}
	return now.Mono <= s.suspect
}

// leases returns the live leases.
func (s *schedule) leases() (all []lease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.timers {
		if t.lease != nil {
			all = append(all, t.lease)
		}
	}
	return all
}

// Hear and Rouse make the live leases an [Audience].
func (s *schedule) Hear(message string) {
	for _, l := range s.leases() {
		l.Hear(message)
	}
}

func (s *schedule) Rouse() {} // holders need no message
