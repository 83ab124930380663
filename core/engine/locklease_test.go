package engine_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/observe"
)

func TestFixedTTLIsNeitherExtendedNorReleased(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		lease := fake.Lock(t, withTTL(newMutex(t, &core.Options{Observer: events.Observe}, node), time.Second))

		want.Equal(t, "end of the lease", awaitEnd(t, lease), 988*ms) // the TTL, less 1% and 2 ms for clock drift
		want.ErrorIs(t, cause(lease), core.ErrLost, core.ErrExpired)
		want.Equal(t, "further calls", node.Count("extend")+node.Count("release"), 0)
		want.Equal(t, "events", events.Summary(observe.Lost, observe.Released), []string{"released: expired"})
		want.Equal(t, "Fixed", events.Of(observe.Acquired)[0].Fixed, true)
	})
}

func TestConfirmDoesNotExtendAFixedTTL(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		lease := fake.Lock(t, withTTL(newMutex(t, nil, node), time.Second))
		synctest.Sleep(500 * ms)
		want.NoError(t, lease.Confirm(t.Context()))
		want.Equal(t, "checks and extensions", []int{node.Count("check"), node.Count("extend")}, []int{1, 0})
		want.Equal(t, "end of the lease", awaitEnd(t, lease), 988*ms)
	})
}

func TestExtend(t *testing.T) {
	for name, tt := range map[string]struct {
		ttl   time.Duration
		reply fake.Handler
		fails bool
		end   time.Duration // of a lease with a TTL of 10s, for which Extend is called after 1s
	}{
		"longer":          {20 * time.Second, fake.After(50*ms, fake.OK), false, 20798 * ms},
		"shorter":         {time.Second, fake.After(50*ms, fake.OK), false, 1988 * ms},
		"longer, failed":  {20 * time.Second, fake.Loading, true, 9898 * ms},
		"shorter, failed": {time.Second, fake.Loading, true, 1988 * ms},
		"shorter, hung":   {time.Second, fake.Hang, true, 1988 * ms},
		"lock missing":    {20 * time.Second, fake.Refuse, true, time.Second},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			node.On("setttl", tt.reply)
			lease := fake.Lock(t, withTTL(newMutex(t, nil, node), 10*time.Second))
			synctest.Sleep(time.Second)

			ended := make(chan time.Duration, 1)
			context.AfterFunc(lease.Context(), func() { ended <- fake.Now() })
			want.Equal(t, "failed", lease.Extend(t.Context(), tt.ttl) != nil, tt.fails)
			want.Equal(t, "end of the lease", <-ended, tt.end)
		})
	}
}

func TestExtendCallsRunOneAtATime(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("setttl", fake.After(50*ms, fake.OK), fake.OK)
		lease := fake.Lock(t, withTTL(newMutex(t, nil, node), 10*time.Second))

		go lease.Extend(t.Context(), time.Minute)
		synctest.Sleep(0)
		want.ErrorIs(t, lease.Extend(fake.Timeout(t, ms), 10*ms), context.DeadlineExceeded)
		want.NoError(t, lease.Extend(t.Context(), time.Second))
		want.Equal(t, "calls", node.Millis("setttl"), []int{0, 50})
		want.Equal(t, "end of the lease", awaitEnd(t, lease), 1038*ms)

		// After the ID come the TTL, the TTL of the state key, the token, the version, and that the TTL may shrink.
		calls := node.Calls("setttl")
		want.Equal(t, "first call", calls[0].Args[1:], []string{"60000", "65000", "1000", "1", "1"})
		want.Equal(t, "second call", calls[1].Args[1:], []string{"1000", "6000", "1000", "2", "1"})
	})
}

func TestLeaseRejectsInvalidDurations(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newMutex(t, &core.Options{RestartGuard: time.Minute}, node)
		automatic, fixed := fake.Lock(t, m), fake.Lock(t, withTTL(m, time.Second))

		want.ErrorIs(t, automatic.Extend(t.Context(), time.Second), core.ErrInvalid)
		want.ErrorIs(t, fixed.Extend(t.Context(), 9*ms), core.ErrInvalid)
		want.ErrorIs(t, fixed.Extend(t.Context(), 2*time.Minute), core.ErrInvalid)
		want.ErrorIs(t, fixed.HoldAtLeast(t.Context(), ms-1), core.ErrInvalid)
		want.ErrorIs(t, fixed.HoldAtMost(ms-1), core.ErrInvalid)
		want.NoError(t, fixed.HoldAtLeast(t.Context(), ms))
		want.Equal(t, "calls", node.Count("setttl")+node.Count("extend"), 0)
	})
}

func TestReleaseKeepsTheLockForTheRestOfTheMinimumHold(t *testing.T) {
	for heldFor, wantRemaining := range map[time.Duration]string{2 * time.Second: "3000", 6 * time.Second: ""} {
		fake.Run(t, func(t *testing.T) {
			node := fake.NewNode()
			lease := fake.Lock(t, newMutex(t, nil, node))
			synctest.Sleep(heldFor)
			want.NoError(t, lease.HoldAtLeast(t.Context(), 5*time.Second))
			want.NoError(t, lease.HoldAtLeast(t.Context(), time.Second)) // does not shorten it

			want.NoError(t, lease.Release(t.Context()))
			want.Equal(t, "rest of the minimum", node.Last("release").Arg(releaseMinHold), wantRemaining)
			want.Equal(t, "extensions", node.Count("extend"), 0)
		})
	}
}

func TestMinimumHoldBeyondTheDeadlineIsStoredAtOnce(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		lease := fake.Lock(t, withTTL(newMutex(t, nil, node), time.Minute))
		synctest.Sleep(time.Second)
		want.NoError(t, lease.HoldAtLeast(t.Context(), time.Hour))
		want.Equal(t, "TTL", node.Last("extend").Arg(extendTTL), "3599000")

		want.NoError(t, lease.Extend(t.Context(), time.Second))
		want.Equal(t, "TTL after Extend", node.Last("setttl").Arg(extendTTL), "3599000")
		want.Equal(t, "end of the lease", awaitEnd(t, lease), 1988*ms)
	})
}

func TestExtendRespectsAMinimumHoldThatIsInFlight(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.After(50*ms, fake.OK))
		lease := fake.Lock(t, withTTL(newMutex(t, nil, node), time.Minute))
		go lease.HoldAtLeast(t.Context(), time.Hour)
		synctest.Sleep(10 * ms)

		want.NoError(t, lease.Extend(t.Context(), time.Second))
		want.Equal(t, "TTL", node.Last("setttl").Arg(extendTTL), "3599990")
	})
}

func TestOverdueLockIsKeptUntilTheHolderReleasesIt(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		lease := fake.Lock(t, newMutex(t, nil, node))
		want.NoError(t, lease.HoldAtMost(5*time.Second))
		synctest.Sleep(time.Second)
		want.NoError(t, lease.HoldAtMost(15*time.Second))
		want.Equal(t, "end of the lease", awaitEnd(t, lease), 15*time.Second)

		synctest.Sleep(10 * time.Second)
		want.ErrorIs(t, lease.Release(t.Context()), core.ErrLost, core.ErrOverdue)
		want.Equal(t, "extensions", node.Millis("extend"), []int{10000})
		want.Equal(t, "releases", node.Millis("release"), []int{25000})
	})
}

// A lease refers to its caller's context, and so perhaps to a whole request.
func TestReleasedLeaseIsNotKeptInMemory(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		lease := fake.Lock(t, newMutex(t, nil, fake.NewNode()))
		want.NoError(t, lease.HoldAtMost(24*time.Hour))
		want.NoError(t, lease.Run(t.Context(), func(context.Context) error { return nil }))
		released := weak.Make(lease)

		synctest.Sleep(time.Hour) // the runtime drops stopped timers lazily
		runtime.GC()
		want.Equal(t, "the lease has been collected", released.Value() == nil, true)
	})
}

func TestLeaseEvents(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("acquire", fake.After(10*ms, grant))
		node.On("release", fake.After(10*ms, fake.OK))
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), userKey{}, "alice"))
		lease := fake.Go(ctx, newMutex(t, &core.Options{Observer: events.Observe}, node).Lock).Lease(t)
		cancel()
		synctest.Sleep(time.Second)
		want.NoError(t, lease.Release(t.Context()))

		got := events.Of(observe.Acquired, observe.Released)
		for i := range got {
			want.Equal(t, "context value", got[i].Context.Value(userKey{}), "alice")
			want.NoError(t, got[i].Context.Err())
			got[i].Context, got[i].Time = nil, time.Time{}
		}
		acquired := observe.Event{Lock: "m", Type: "mutex", ID: node.Last("acquire").ID(), Token: fake.Token, Node: -1}
		released := acquired
		acquired.Kind, acquired.Took, acquired.Validity = observe.Acquired, 10*ms, defaultValidity-10*ms
		released.Kind, released.Took = observe.Released, time.Second
		want.Equal(t, "events", got, []observe.Event{acquired, released})
	})
}

type userKey struct{}
