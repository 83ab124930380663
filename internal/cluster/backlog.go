package cluster

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/random"
)

// maxProbes is about how many extensions are under way to a node that hangs.
const maxProbes = 16

// backlog is what waits to be sent to a node, beside attempts.
//
// Extensions come first, those with the nearest deadline first of all. While the node fails one goes at a time, for all leases
// together, and all go when there is an answer. The rest, what is given back, goes in the order of arrival. A node over the cap
// of abandoned calls refuses these at once, so nothing waits for it.
type backlog struct {
	node *Node

	// Crowded is a quorum.Time: until then the node has answered, while calls waited here for room. It was not silent to them.
	Crowded atomic.Int64

	mu     sync.Mutex
	soon   []extension // the nearest deadline first
	rest   []func()
	sent   int         // jobs under way
	probes int         // extensions under way that were sent while the node failed
	probe  quorum.Time // when the next one may be sent
	nearby bool        // the last one was for the nearest deadline
	timer  *time.Timer
}

// An extension waits to be sent.
type extension struct {
	by quorum.Time // the lease's deadline when it came
	extender
}

// An extender is a hold on one node.
type extender interface {
	// IsOver reports whether there is nothing to extend any more. It takes no mutex.
	IsOver() bool
	// Extend returns when the node has answered.
	Extend()
}

// Send runs job in a goroutine of its own, as soon as there is room.
func (b *backlog) Send(job func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.rest = append(b.rest, job)
	b.send()
}

// Extend does the same for an extension. by is when the lease ends without it.
func (b *backlog) Extend(by quorum.Time, e extender) {
	b.mu.Lock()
	defer b.mu.Unlock()
	place, _ := slices.BinarySearchFunc(b.soon, by, func(e extension, by quorum.Time) int { return cmp.Compare(e.by, by) })
	b.soon = slices.Insert(b.soon, place, extension{by, e})
	b.send()
}

// send starts what may go, and sets the timer for the rest: until the next probe, or until it is worth looking whether the calls
// under way have been abandoned. It is called with mu held.
func (b *backlog) send() {
	n := b.node
	for len(b.soon)+len(b.rest) > 0 {
		failing, room, wait := n.Health.failing.Load(), b.sent < maxUnderWay, n.Health.patience()
		if !room {
			b.Crowded.Store(n.Health.heard.Load())
		} else if failing && len(b.soon) > 0 {
			wait = min(wait, -n.set.Since(b.probe))
		}
		switch {
		case len(b.soon) > 0 && b.soon[0].IsOver():
			b.take(0)
		case len(b.soon) > 0 && room && !failing:
			b.start(b.take(0).Extend, 0)
		case wait <= 0:
			b.start(b.nextProbe().Extend, 1)
		case len(b.rest) > 0 && (room || n.underWay.isFull(n)):
			b.start(b.rest[0], 0)
			b.rest[0], b.rest = nil, b.rest[1:]
		case b.timer == nil:
			b.timer = time.AfterFunc(wait, func() { b.ended(0, 0) })
			return
		default:
			b.timer.Reset(wait)
			return
		}
	}
}

// start runs a job, which counts for so many probes.
func (b *backlog) start(job func(), probes int) {
	b.sent, b.probes = b.sent+1, b.probes+probes
	go func() {
		defer b.ended(1, probes)
		job()
	}()
}

// ended counts jobs out.
func (b *backlog) ended(jobs, probes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sent, b.probes = b.sent-jobs, b.probes-probes
	b.send()
}

// nextProbe takes out the extension to send to a node that fails. If only some of the node's keys fail, as in a
// cluster, the leases with the nearest deadlines may be among them: so every other probe is for any lease.
func (b *backlog) nextProbe() extension {
	pause := b.node.Health.leastPause()
	if b.probes >= maxProbes {
		pause = max(pause, b.node.set.Opt.Window()/maxProbes)
	}
	b.probe = b.node.set.Mono() + int64(random.Around(pause))
	if b.nearby = !b.nearby; b.nearby {
		return b.take(0)
	}
	return b.take(int(random.Below(time.Duration(len(b.soon)))))
}

// take takes out the i-th extension. Those before it move up, so that the first costs nothing.
func (b *backlog) take(i int) extension {
	e := b.soon[i]
	copy(b.soon[1:], b.soon[:i])
	b.soon[0], b.soon = extension{}, b.soon[1:]
	return e
}
