package redlatchtest

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/observe"
)

const (
	// releaseAllowance is how long holders have to release their leases when the test ends. A goroutine that
	// stops with the test's context does that concurrently with the cleanup.
	releaseAllowance = time.Second

	// pollInterval is long enough for the observer to receive an event.
	pollInterval = 2 * time.Millisecond

	// retryAllowance is longer than any pause after which redlatch retries a failed call.
	retryAllowance = 2 * time.Second
)

// New returns a provider of locks on the given nodes, or on one new node if there are none. opts may be nil.
//
// The provider is closed when the test ends. The test fails if a lease is still held a second later, because in
// production nothing would ever free that lock. Locks with a fixed TTL and owned locks may be left to expire, and
// the nodes may be left with any fault.
func New(tb testing.TB, opts *redlatch.Options, nodes ...*Node) *redlatch.Provider {
	tb.Helper()
	if len(nodes) == 0 {
		nodes = []*Node{new(Node)}
	}
	lifetime, closeClients := context.WithCancel(context.Background())
	scripters := make([]redlatch.Scripter, len(nodes))
	for i, node := range nodes {
		if node != nil { // otherwise redlatch.New reports it
			scripters[i] = client{node, lifetime}
		}
	}

	var options redlatch.Options
	if opts != nil {
		options = *opts
	}
	tracker := &leaseTracker{leases: map[leaseKey]observe.Event{}}
	options.Observer = observe.Combine(tracker.observe, options.Observer)

	locks, err := redlatch.New(&options, scripters...)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		tb.Helper()
		tracker.awaitReleases()
		_ = locks.Close() // the test may have left the nodes failing
		closeClients()
		if slices.ContainsFunc(nodes, (*Node).hasBeenDisturbed) {
			tracker.awaitReleases() // one that the fault has blocked is reported only now
			awaitRetries()
		}

		for _, e := range tracker.held() {
			tb.Errorf("redlatchtest: %s %q is still held at the end of the test", e.Type, e.Lock)
		}
	})
	return locks
}

// awaitRetries gives calls that are waiting to retry, as in WaitForReady, time to find their provider closed. That
// matters only under testing/synctest, which stops its clock after the test, and panics if a goroutine is still asleep.
func awaitRetries() {
	start := time.Now()
	time.Sleep(pollInterval)
	if isVirtualTime := time.Since(start) == pollInterval; isVirtualTime { // a real sleep always overruns
		time.Sleep(retryAllowance)
	}
}

// A leaseTracker records the leases that their holders have yet to release.
type leaseTracker struct {
	mu            sync.Mutex
	leases        map[leaseKey]observe.Event // the Acquired event of each
	allowanceOver bool                       // from now on, a lease that Close ends has been forgotten by the test
}

// A leaseKey identifies a lease. Those of goroutines that pass a lock on share an ID.
type leaseKey struct {
	id    string
	token int64
}

func (t *leaseTracker) observe(e observe.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()

	endedByCleanup := t.allowanceOver && e.Reason == observe.Closed
	switch {
	case e.Kind == observe.Acquired && !e.Fixed:
		t.leases[leaseKey{e.ID, e.Token}] = e
	case e.Kind == observe.Released && !endedByCleanup, e.Kind == observe.Lost:
		delete(t.leases, leaseKey{e.ID, e.Token})
	}
}

// awaitReleases returns when no lease is held, or after releaseAllowance.
func (t *leaseTracker) awaitReleases() {
	deadline := time.Now().Add(releaseAllowance)
	time.Sleep(pollInterval)
	for len(t.held()) > 0 && time.Now().Before(deadline) {
		time.Sleep(pollInterval)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.allowanceOver = true
}

func (t *leaseTracker) held() []observe.Event {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.leases))
}
