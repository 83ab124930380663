package engine_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/redlock"
)

type misconfiguredNode struct{ *fake.Node }

func (misconfiguredNode) Check() error { return errors.New("it reads from replicas") }

// An uncomparableNode makes == panic.
type uncomparableNode struct {
	*fake.Node
	_ []int
}

func TestNewChecksItsNodes(t *testing.T) {
	node := fake.NewNode()
	for text, nodes := range map[string][]core.Scripter{
		"there are no nodes":                        nil,
		"node 0: the Scripter is nil":               {nil},
		"node 1: the Scripter is nil":               {node, (*fake.Node)(nil)},
		"node 2: it is the same Scripter as node 0": {node, fake.NewNode(), node},
		"node 0: it reads from replicas":            {misconfiguredNode{node}},
		"cannot wait for replicas":                  {node.Basic()},
	} {
		_, err := engine.New(&core.Options{MinReplicas: 1}, nodes...)
		want.ErrorIs(t, err, core.ErrInvalid)
		want.ErrorContains(t, err, text)
	}
	fake.NewEngine(t, nil, uncomparableNode{Node: node}, uncomparableNode{Node: fake.NewNode()})
}

func TestCloseReleasesLeasesAndEndsWaits(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewMutexNode()
		eng := fake.NewEngine(t, &core.Options{Observer: events.Observe}, node)
		m := redlock.NewMutex(eng, "m")
		lease, waiters := fake.Lock(t, m), lockMany(t.Context(), m, 2)

		node.On("release", fake.After(50*ms, fake.OK))
		want.NoError(t, eng.Close())
		want.Equal(t, "time taken, including the observer", fake.Now(), 51*ms)
		want.Equal(t, "releases of the holder and the waiter", node.Count("release"), 2)
		want.Equal(t, "subscribers", node.Publish(""), 0)
		want.Equal(t, "events", events.Summary(observe.Released), []string{"released: closed"})

		want.ErrorIs(t, cause(lease), core.ErrReleased, core.ErrClosed)
		want.NoError(t, lease.Release(t.Context()))
		want.ErrorIs(t, waiters[0].Err(), core.ErrClosed)
		want.ErrorIs(t, waiters[1].Err(), core.ErrClosed)

		attempts := node.Count("acquire")
		want.ErrorIs(t, tryLockErr(t, m), core.ErrClosed)
		want.Equal(t, "attempts", node.Count("acquire"), attempts)
	})
}

func TestLastTryOfAReleaseFollowsTheRedirect(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		eng := fake.NewEngine(t, nil, node, fake.NewNode(), fake.NewNode())
		lease := fake.Lock(t, redlock.NewMutex(eng, "m"))
		synctest.Sleep(0)

		// The refusal arrives while Close is waiting for the background work.
		node.On("release", fake.After(150*ms, fake.ReadOnly), fake.OK)
		node.On("redirect", fake.After(50*ms, fake.OK))
		want.NoError(t, lease.Release(t.Context()))
		want.NoError(t, eng.Close())
		want.Equal(t, "releases", node.Millis("release"), []int{0, 200})
	})
}

func TestCloseEndsAProbeForARedirect(t *testing.T) {
	for name, tt := range map[string]struct {
		onProbe  fake.Handler
		closedAt time.Duration
	}{
		"it ends with its context": {fake.Hang, 500 * ms},
		"it returns later":         {fake.After(time.Second, fake.OK), time.Second},
		"it outlasts the Timeout":  {fake.After(time.Minute, fake.OK), 3500 * ms},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			node.On("acquire", fake.ReadOnly)
			node.On("redirect", tt.onProbe)
			eng := fake.NewEngine(t, nil, node)
			want.ErrorContains(t, tryLockErr(t, redlock.NewMutex(eng, "m")), "READONLY") // after 500 ms

			want.NoError(t, eng.Close())
			want.Equal(t, "time", fake.Now(), tt.closedAt)
			want.ErrorIs(t, node.Last("redirect").Context.Err(), context.Canceled)
		})
	}
}

func TestCloseEndsALockWhoseFirstAttemptHangs(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Hang)
		eng := fake.NewEngine(t, nil, node)
		call := fake.Go(t.Context(), redlock.NewMutex(eng, "m").Lock)

		go eng.Close()
		want.Equal(t, "ended at once", call.Done(), true)
		want.ErrorIs(t, call.Err(), core.ErrClosed)
	})
}

func TestGrantThatArrivesDuringCloseIsReleased(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.After(50*ms, grant))
		eng := fake.NewEngine(t, nil, node)
		m := redlock.NewMutex(eng, "m")
		try, lock := fake.Go(t.Context(), m.TryLock), fake.Go(t.Context(), m.Lock)

		want.NoError(t, eng.Close())
		want.Equal(t, "releases", node.Millis("release"), []int{50, 50})
		want.ErrorIs(t, try.Err(), core.ErrClosed)
		want.ErrorIs(t, lock.Err(), core.ErrClosed)
	})
}

func TestCloseKeepsTheLockOfARunningFunction(t *testing.T) {
	for name, tt := range map[string]struct {
		runsFor, closeTakes time.Duration
		closeErr            error
		lost                bool
	}{
		"it returns soon":         {time.Second, time.Second, nil, false},
		"it outlasts the Timeout": {10 * time.Second, 3 * time.Second, context.DeadlineExceeded, false},
		"it outlasts the lease":   {time.Minute, 3 * time.Second, context.DeadlineExceeded, true},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			eng := fake.NewEngine(t, nil, node)
			lease := core.JoinLeases(t.Context(), fake.Lock(t, redlock.NewMutex(eng, "m")))
			result := make(chan error)
			go func() {
				result <- lease.Run(t.Context(), func(ctx context.Context) error {
					<-ctx.Done()
					time.Sleep(tt.runsFor)
					return nil
				})
			}()
			synctest.Sleep(0)

			want.ErrorIs(t, eng.Close(), tt.closeErr)
			want.Equal(t, "time taken", fake.Now(), tt.closeTakes)
			want.Equal(t, "lost", errors.Is(<-result, core.ErrLost), tt.lost)
			want.Equal(t, "time of the release", node.Last("release").At, tt.runsFor)
		})
	}
}

func TestCloseTriesAFailedReleaseOnceMore(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("release", fake.After(ms, fake.Loading))
		eng := fake.NewEngine(t, nil, node)
		fake.Lock(t, redlock.NewMutex(eng, "m"))

		want.ErrorContains(t, eng.Close(), "LOADING")
		want.Equal(t, "time taken", fake.Now(), 2*ms)
		want.NoError(t, eng.Close())
		synctest.Sleep(time.Minute)
		want.Equal(t, "releases", node.Millis("release"), []int{0, 1})
	})
}

func TestCloseWaitsAtMostTheTimeout(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("release", fake.Hang)
		eng := fake.NewEngine(t, nil, node)
		tryLockMany(t, eng, "m", 3)

		want.ErrorIs(t, eng.Close(), core.ErrNoReply)
		want.Equal(t, "time taken", fake.Now(), 3*time.Second)
	})
}

// A program may exit as soon as any of the calls returns.
func TestSecondCloseWaitsForTheFirst(t *testing.T) {
	for name, closeAgain := range map[string]func(*engine.Engine) error{
		"Close":    (*engine.Engine).Close,
		"Shutdown": func(e *engine.Engine) error { return e.Shutdown(context.Background()) },
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			node.On("release", fake.After(2*time.Second, fake.OK))
			slowObserver := func(observe.Event) { time.Sleep(2 * time.Second) } // together, longer than the Timeout
			eng := fake.NewEngine(t, &core.Options{Observer: slowObserver}, node)
			lease := fake.Lock(t, redlock.NewMutex(eng, "m"))

			firstReturned := make(chan struct{})
			go func() {
				defer close(firstReturned)
				_ = eng.Close()
			}()
			want.Equal(t, "the first call has returned at once", fake.IsClosed(firstReturned), false)
			want.ErrorIs(t, cause(lease), core.ErrClosed)

			want.NoError(t, closeAgain(eng))
			want.Equal(t, "the first call has returned", fake.IsClosed(firstReturned), true)
		})
	}
}

func TestCloseFromTheInterruptedFunctionWaitsOnlyForTheTimeout(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		eng := fake.NewEngine(t, nil, node)
		time.AfterFunc(ms, func() { _ = eng.Close() })

		want.NoError(t, fake.Lock(t, redlock.NewMutex(eng, "m")).Run(t.Context(), func(ctx context.Context) error {
			<-ctx.Done()
			return eng.Close()
		}))
		want.Equal(t, "releases", node.Millis("release"), []int{3001})
	})
}

func TestShutdownWaitsForHolders(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewMutexNode()
		eng := fake.NewEngine(t, nil, node)
		m := redlock.NewMutex(eng, "m")
		callers := startCohort(t, m, 2)
		lease := callers[0].Lease(t)

		want.ErrorIs(t, eng.Shutdown(fake.Timeout(t, time.Minute)), context.DeadlineExceeded)
		want.ErrorIs(t, callers[1].Err(), core.ErrClosed)
		want.ErrorIs(t, tryLockErr(t, m), core.ErrClosed)
		want.NoError(t, cause(lease))

		lease.ReleaseRequested()
		time.AfterFunc(time.Minute, func() { _ = lease.Release(t.Context()) })
		want.NoError(t, eng.Shutdown(fake.Timeout(t, time.Hour)))
		want.Equal(t, "time taken", fake.Now(), 2*time.Minute)
		want.Equal(t, "subscribers", node.Publish(""), 0)
	})
}
