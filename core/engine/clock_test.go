package engine_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/observe"
)

func TestSuspendEndsTheLeaseWithinASecond(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		m := newMutex(t, &core.Options{Observer: events.Observe}, node)
		want.NoError(t, fake.Lock(t, m).Release(t.Context()))
		synctest.Sleep(2 * time.Second) // the checks stop while no lock is held, and must start again

		done := fake.Lock(t, m).Context().Done()
		synctest.Sleep(2500 * ms)
		node.StepWallClock(time.Minute)
		synctest.Sleep(500 * ms)
		want.Equal(t, "ended", fake.IsClosed(done), true)
		want.Equal(t, "events", events.Summary(observe.Lost), []string{"lost: clock"})
	})
}

func TestLeaseMethodsNoticeASuspendAtOnce(t *testing.T) {
	for name, isLost := range map[string]func(context.Context, *core.Lease) bool{
		"Context": func(_ context.Context, l *core.Lease) bool { return l.Context().Err() != nil },
		"Lost":    func(_ context.Context, l *core.Lease) bool { return fake.IsClosed(l.Lost()) },
		"Bind":    func(ctx context.Context, l *core.Lease) bool { return l.Bind(ctx).Err() != nil },
		"Confirm": func(ctx context.Context, l *core.Lease) bool { return errors.Is(l.Confirm(ctx), core.ErrLost) },
		"Release": func(ctx context.Context, l *core.Lease) bool { return errors.Is(l.Release(ctx), core.ErrLost) },
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			lease := fake.Lock(t, newMutex(t, nil, node))
			node.StepWallClock(defaultValidity)
			want.Equal(t, "lost", isLost(t.Context(), lease), true)
		})
	}
}

func TestShortSuspendBringsTheExtensionForward(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		lease := fake.Lock(t, newMutex(t, nil, node))
		node.StepWallClock(25 * time.Second)
		want.Equal(t, "deadline", validUntil(lease), defaultValidity-25*time.Second)

		synctest.Sleep(9 * time.Second)
		want.Equal(t, "extensions", node.Millis("extend"), []int{1000})
		want.NoError(t, cause(lease))
	})
}

// The step forward makes the lease's timer fire early. After the correction, no extension is due at that time.
func TestLeaseIsStillExtendedAfterAStepOfTheClockIsCorrected(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		lease := fake.Lock(t, newMutex(t, nil, node))
		node.StepWallClock(5 * time.Second)
		synctest.Sleep(2 * time.Second)
		want.Equal(t, "deadline", validUntil(lease), defaultValidity-5*time.Second)
		node.StepWallClock(-5 * time.Second)

		synctest.Sleep(33 * time.Second)
		want.Equal(t, "extensions", node.Millis("extend"), []int{10000, 20000, 30000})
		want.NoError(t, cause(lease))
	})
}

func TestSettingTheClockBackDoesNotProlongALease(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.Loading)
		lease := fake.Lock(t, newMutex(t, nil, node))
		node.StepWallClock(-time.Hour)
		want.Equal(t, "end of the lease", awaitEnd(t, lease), defaultValidity)
	})
}

func TestReplyDoesNotReviveALeaseAfterASuspend(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.After(100*ms, fake.OK))
		lease := fake.Lock(t, newMutex(t, nil, node))
		synctest.Sleep(10050 * ms)

		node.StepWallClock(21 * time.Second) // past the old deadline, but not the one that the reply would set
		synctest.Sleep(100 * ms)
		want.ErrorIs(t, cause(lease), core.ErrLost)
	})
}

func TestGrantIsRejectedAfterASuspend(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", func(c fake.Call) any {
			node.StepWallClock(time.Minute)
			return grant(c)
		})
		want.ErrorContains(t, tryLockErr(t, newMutex(t, nil, node)), "granted with 0s of its 30s left")
	})
}

func TestSettingTheClockBackDoesNotReviveAFixedTTL(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		lease := fake.Lock(t, withTTL(newMutex(t, nil, node), time.Minute))
		node.StepWallClock(time.Hour)
		want.ErrorIs(t, cause(lease), core.ErrLost, core.ErrExpired)

		node.StepWallClock(-time.Hour)
		want.Equal(t, "the deadline is in the future", lease.ValidUntil().After(time.Now()), false)
	})
}
