package redlatch_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

func TestWithinLimitsOnlyTheWait(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m := redlatch.Within(newProvider(t, fake.NewMutexNode()).Mutex("m"), time.Second)
		lease := fake.Lock(t, m)

		want.ErrorIs(t, lockErr(t.Context(), m), redlatch.ErrNotAcquired, context.DeadlineExceeded)
		want.Equal(t, "time taken", fake.Now(), time.Second)
		want.NoError(t, lease.Context().Err())
	})
}

func TestWithinTriesOnceIfItsTimeHasPassed(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m := redlatch.Within(newProvider(t, fake.NewMutexNode()).Mutex("m"), -time.Second)
		fake.Lock(t, m)
		want.ErrorIs(t, lockErr(t.Context(), m), redlatch.ErrNotAcquired)
	})
}

func TestWrappersRejectInvalidDurationsBeforeAcquiring(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newProvider(t, node).Mutex("m")
		for _, l := range []redlatch.Locker{redlatch.HoldAtLeast(m, 0), redlatch.HoldAtMost(m, 0)} {
			want.ErrorIs(t, lockErr(t.Context(), l), redlatch.ErrInvalid)
		}
		want.Equal(t, "attempts", node.Count("acquire"), 0)
	})
}

func TestWaitForReadyRetriesTemporaryFailures(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := redlatch.WaitForReady(newProvider(t, node).Mutex("m"))
		node.On("acquire", fake.Unreachable, fake.Loading, fake.Grant(1))
		fake.Lock(t, m)
		want.Equal(t, "times of the attempts in ms", node.Millis("acquire"), []int{0, 10, 30})
	})
}

func TestWaitForReadyGivesUp(t *testing.T) {
	for message, tt := range map[string]struct {
		reply fake.Handler
		took  time.Duration
	}{
		"NOAUTH":          {fake.NoAuth, 0},
		"held or awaited": {fake.Queue(1), time.Second},
		"LOADING Redis is loading the dataset in memory; stopped waiting": {fake.Loading, time.Minute},
	} {
		fake.Run(t, func(t *testing.T) {
			node := fake.NewNode()
			node.On("acquire", tt.reply)
			m := redlatch.WaitForReady(redlatch.Within(newProvider(t, node).Mutex("m"), time.Second))
			want.ErrorContains(t, lockErr(fake.Timeout(t, time.Minute), m), message)
			want.Equal(t, "time taken", fake.Now(), tt.took)
		})
	}
}

func TestHoldLimitsApplyToTheLease(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := redlatch.HoldAtLeast(redlatch.HoldAtMost(newProvider(t, node).Mutex("m"), time.Second), 5*time.Second)
		lease := fake.Go(t.Context(), m.TryLock).Lease(t)
		want.Equal(t, "the queue entry that TryLock sent", node.Last("acquire").Arg(6), "")

		synctest.Sleep(time.Second)
		want.ErrorIs(t, lease.Release(t.Context()), redlatch.ErrOverdue)
		want.Equal(t, "remaining minimum hold time in ms", node.Last("release").Arg(4), "4000")
	})
}

func TestLockIsReleasedIfItsMinimumHoldCannotBeStored(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.Loading)
		m := redlatch.HoldAtLeast(newProvider(t, node).Mutex("m"), time.Hour)
		want.ErrorContains(t, lockErr(t.Context(), m), "LOADING")
		want.Equal(t, "minimum hold time of the release", node.Last("release").Arg(4), "")
	})
}

func TestCanceledDoLeavesNoWrappedLockHeld(t *testing.T) {
	fake.CancelAtEachUse(t, func(t *testing.T, ctx context.Context) error {
		node := fake.NewNode()
		node.On("acquire", fake.Loading, fake.After(ms, fake.Grant(1))) // so that WaitForReady has to retry
		m := newProvider(t, node).Mutex("m")
		wrapped := redlatch.Within(redlatch.HoldAtMost(redlatch.WaitForReady(m), time.Hour), time.Minute)

		err := redlatch.Do(ctx, wrapped, func(context.Context) error { return nil })
		synctest.Sleep(time.Second)
		grants := max(node.Count("acquire")-1, 0)
		want.Equal(t, "releases, one for each grant", node.Count("release"), grants)
		return err
	})
}
