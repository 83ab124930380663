package fake

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/random"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/observe"
)

// Run runs test in virtual time, and fails it if any goroutine outlives it for good.
//
// Every random delay is the middle of its range, so that tests can state exact times: retries come after 10, 20,
// 40 ms and so on, and a waiter polls every 405 ms, or every 10 to 100 ms without a subscription. That setting is
// global, so tests that use Run must not be parallel.
func Run(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	defer random.Replace(new(midpoints))()

	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * time.Hour) }) // for the handlers that are still sleeping
		test(t)
	})
}

// Subtest is t.Run with [Run].
func Subtest(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { Run(t, test) })
}

type midpoints struct{ count atomic.Uint64 }

func (*midpoints) Below(d time.Duration) time.Duration { return d / 2 }

func (m *midpoints) Bits() (bits [8]byte) {
	binary.BigEndian.PutUint64(bits[:], m.count.Add(1))
	return bits
}

// Start is the time at which every test starts.
var Start = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// Now returns the time since the test started.
func Now() time.Duration { return time.Since(Start) }

// Timeout returns a context that ends after d.
func Timeout(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// NewEngine returns an engine that is closed when the test ends.
func NewEngine[S core.Scripter](t *testing.T, opts *core.Options, nodes ...S) *engine.Engine {
	t.Helper()
	scripters := make([]core.Scripter, len(nodes))
	for i, node := range nodes {
		scripters[i] = node
	}

	eng, err := engine.New(opts, scripters...)
	want.NoError(t, err)
	t.Cleanup(func() { _ = eng.Close() }) // the test may have left the nodes failing
	return eng
}

// Lock acquires l, and ends the test if that fails or takes an hour.
func Lock(t *testing.T, l core.Locker) *core.Lease {
	t.Helper()
	lease, err := l.Lock(Timeout(t, time.Hour))
	want.NoError(t, err)
	return lease
}

// A Pending is a call of Lock or TryLock on another goroutine.
type Pending struct {
	done  chan struct{}
	lease *core.Lease
	err   error
}

// Go starts a call, and returns when it has finished or is blocked.
func Go(ctx context.Context, lock func(context.Context) (*core.Lease, error)) *Pending {
	p := &Pending{done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.lease, p.err = lock(ctx)
	}()
	synctest.Wait()
	return p
}

// Done reports whether the call returns without any more time passing.
func (p *Pending) Done() bool { return IsClosed(p.done) }

// Err waits for the call, and returns its error.
func (p *Pending) Err() error {
	select {
	case <-p.done:
		return p.err
	case <-time.After(time.Hour):
		panic("the call has not returned after an hour")
	}
}

// Lease waits for the call, and ends the test if it fails.
func (p *Pending) Lease(t *testing.T) *core.Lease {
	t.Helper()
	want.NoError(t, p.Err())
	return p.lease
}

// IsClosed reports whether ch is closed without any more time passing.
func IsClosed(ch <-chan struct{}) bool {
	synctest.Wait()
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// Events records what an observer receives. Its other methods first let a millisecond pass for the delivery.
type Events struct {
	mu  sync.Mutex
	all []observe.Event
}

// Observe is the observer.
func (r *Events) Observe(e observe.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, e)
}

// Of returns the events of the given kinds.
func (r *Events) Of(kinds ...observe.Kind) []observe.Event {
	synctest.Sleep(time.Millisecond)
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.all), func(e observe.Event) bool { return !slices.Contains(kinds, e.Kind) })
}

// Summary describes each event of the given kinds by its kind and reason, as in "lost: deadline".
func (r *Events) Summary(kinds ...observe.Kind) (summary []string) {
	for _, e := range r.Of(kinds...) {
		text := string(e.Kind)
		if e.Reason != "" {
			text += ": " + string(e.Reason)
		}
		summary = append(summary, text)
	}
	return summary
}
