package redlatchotel

import (
	"slices"
	"sync"
	"time"

	"github.com/redlatch/redlatch/observe"
)

// activity tracks the leases, waits and outages that are in progress. Histograms show only what has ended, and
// counts are dominated by a group's healthy locks, so neither would reveal one lock that is stuck.
type activity struct {
	mu     sync.Mutex
	groups map[group]bool         // those that have ever had a lease
	leases map[leaseKey]liveLease // except those with a fixed TTL, which may be left to expire on purpose
	queues map[queueKey]*queue
	down   map[int][]string // the addresses of failed nodes, by index; several if providers share the observer
}

type liveLease struct {
	group    group
	start    time.Time
	validity time.Duration // at the start
}

// A queueKey identifies one lock by its full name.
type queueKey struct {
	group group
	lock  string
}

// A queue is the calls in this process that are waiting for one lock.
type queue struct {
	length       int       // always positive
	lastProgress time.Time // when a call last got the lock, or else when the first began to wait
}

func newActivity() *activity {
	return &activity{
		groups: map[group]bool{},
		leases: map[leaseKey]liveLease{},
		queues: map[queueKey]*queue{},
		down:   map[int][]string{},
	}
}

func (a *activity) startWait(e observe.Event, g group) {
	a.mu.Lock()
	defer a.mu.Unlock()
	key := queueKey{g, e.Lock}
	if a.queues[key] == nil {
		a.queues[key] = &queue{lastProgress: e.Time}
	}
	a.queues[key].length++
}

func (a *activity) endWait(e observe.Event, g group) {
	a.mu.Lock()
	defer a.mu.Unlock()
	key := queueKey{g, e.Lock}
	q := a.queues[key]
	if q == nil {
		return
	}

	if e.Kind == observe.Acquired {
		q.lastProgress = e.Time
	}
	if q.length--; q.length == 0 {
		delete(a.queues, key)
	}
}

// startLease reports whether the lease is the first that its group has ever had.
func (a *activity) startLease(e observe.Event, g group) (isFirst bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !e.Fixed {
		a.leases[leaseOf(e)] = liveLease{group: g, start: e.Time, validity: e.Validity}
	}

	isFirst = !a.groups[g]
	a.groups[g] = true
	return isFirst
}

// headroom returns the share of its initial validity that a lease had left when it was extended automatically.
func (a *activity) headroom(e observe.Event) (share float64, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	lease, ok := a.leases[leaseOf(e)]
	if !ok {
		return 0, false
	}
	return min(float64(e.Validity)/float64(lease.validity), 1), true
}

func (a *activity) endLease(e observe.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.leases, leaseOf(e))
}

func (a *activity) startOutage(e observe.Event) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.down[e.Node] = append(a.down[e.Node], e.Addr)
}

// endOutage returns the address under which the node went down. After a failover, e may have another.
func (a *activity) endOutage(e observe.Event) (addr string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	addrs := a.down[e.Node]
	if len(addrs) == 0 {
		return e.Addr
	}

	i := max(slices.Index(addrs, e.Addr), 0)
	addr = addrs[i]
	a.down[e.Node] = slices.Delete(addrs, i, i+1)
	return addr
}

type groupAges struct{ oldestLease, longestStall time.Duration }

// ages returns the worst case in each group.
func (a *activity) ages(now time.Time) map[group]groupAges {
	a.mu.Lock()
	defer a.mu.Unlock()

	worst := make(map[group]groupAges, len(a.groups))
	for g := range a.groups {
		worst[g] = groupAges{}
	}
	for _, lease := range a.leases {
		ages := worst[lease.group]
		ages.oldestLease = max(ages.oldestLease, now.Sub(lease.start))
		worst[lease.group] = ages
	}
	for key, q := range a.queues {
		ages := worst[key.group]
		ages.longestStall = max(ages.longestStall, now.Sub(q.lastProgress))
		worst[key.group] = ages
	}
	return worst
}
