package engine_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/redlock"
)

// An application's method may wait for another goroutine that uses a lease. In these tests, the methods use the lease
// themselves, so they deadlock if they are called with one of its mutexes held.

// runWithWatchdog is like fake.Subtest, which alone would hang on a deadlock of mutexes.
func runWithWatchdog(t *testing.T, name string, test func(t *testing.T)) {
	defer time.AfterFunc(20*time.Second, func() { panic("deadlock in " + name) }).Stop()
	fake.Subtest(t, name, test)
}

// A reentrantContext calls reenter at the end of each of its methods.
type reentrantContext struct {
	context.Context
	reenter func()
}

func (c reentrantContext) Deadline() (time.Time, bool) {
	defer c.reenter()
	return c.Context.Deadline()
}
func (c reentrantContext) Done() <-chan struct{} { defer c.reenter(); return c.Context.Done() }
func (c reentrantContext) Err() error            { defer c.reenter(); return c.Context.Err() }
func (c reentrantContext) Value(key any) any     { defer c.reenter(); return c.Context.Value(key) }

func contextThatUses(lease *core.Lease, parent context.Context) context.Context {
	return reentrantContext{parent, func() { lease.Lost() }}
}

func TestContextMayUseTheLeaseDuringBind(t *testing.T) {
	// The context ends after each of the calls that Bind makes in turn, and last of all not before the lease.
	for lastCall := range int64(10) {
		runWithWatchdog(t, "Bind", func(t *testing.T) {
			lease := fake.Lock(t, newMutex(t, nil, fake.NewNode()))
			parent, cancel := context.WithCancel(t.Context())
			defer cancel()

			var calls atomic.Int64
			bound := lease.Bind(reentrantContext{withoutCanceler{parent}, func() {
				lease.Lost()
				if calls.Add(1) > lastCall {
					cancel()
				}
			}})
			want.NoError(t, lease.Release(t.Context()))
			want.Equal(t, "it has ended", fake.IsClosed(bound.Done()), true)
		})
	}
}

// withoutCanceler hides the values of its Context, through which package context would bypass a wrapper.
type withoutCanceler struct{ context.Context }

func (withoutCanceler) Value(any) any { return nil }

func TestContextMayUseTheLeaseDuringOtherCalls(t *testing.T) {
	runWithWatchdog(t, "Run", func(t *testing.T) {
		lease := fake.Lock(t, newMutex(t, nil, fake.NewNode()))
		want.NoError(t, lease.Run(contextThatUses(lease, t.Context()), func(context.Context) error { return nil }))
	})

	runWithWatchdog(t, "Confirm", func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.Hang)
		lease := fake.Lock(t, newMutex(t, nil, node))
		want.ErrorIs(t, lease.Confirm(contextThatUses(lease, fake.Timeout(t, time.Second))), context.DeadlineExceeded)
	})

	runWithWatchdog(t, "Lock in a cohort", func(t *testing.T) {
		node := fake.NewMutexNode()
		m := newMutex(t, nil, node)
		callers := startCohort(t, m, 2)
		last := fake.Go(contextThatUses(callers[0].Lease(t), t.Context()), m.Lock)
		for _, caller := range callers {
			want.NoError(t, caller.Lease(t).Release(t.Context()))
		}
		want.Equal(t, "the token in the cohort", last.Lease(t).Token(), 4)
		want.Equal(t, "releases on the node", node.Count("release"), 1)
	})
}

// A reentrantError is an error of an application's dialer or hook, which calls reenter in each of its methods.
type reentrantError struct{ reenter func() }

func (e *reentrantError) Error() string { e.reenter(); return "no route" }
func (e *reentrantError) Unwrap() error { e.reenter(); return nil }

func TestErrorOfTheClientMayUseTheLocks(t *testing.T) {
	runWithWatchdog(t, "an outage", func(t *testing.T) {
		node := fake.NewNode()
		eng := fake.NewEngine(t, nil, node)
		released, lost := fake.Lock(t, redlock.NewMutex(eng, "released")), fake.Lock(t, redlock.NewMutex(eng, "lost"))
		node.On("acquire", fake.Queue(1))
		wanted := redlock.NewMutex(eng, "wanted")
		fake.Go(t.Context(), wanted.Lock) // it keeps waiting, so its queue keeps the error

		outage := &reentrantError{func() {
			released.Lost()
			lost.Lost()
			eng.AwaitQueueMutexes()
		}}
		for _, script := range []string{"acquire", "extend", "release"} {
			node.On(script, fake.Reply(outage))
		}
		synctest.Sleep(time.Second)

		want.ErrorIs(t, fake.Go(t.Context(), wanted.Lock).Err(), outage)
		want.ErrorIs(t, released.Confirm(t.Context()), outage)
		want.ErrorIs(t, released.Release(t.Context()), outage)
		awaitEnd(t, lost)
		want.ErrorIs(t, cause(lost), outage)
	})
}
