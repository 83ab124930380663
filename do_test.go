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

func TestDoHoldsTheLockWhileTheFunctionRuns(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newProvider(t, node).Mutex("m")
		err := redlatch.Do(t.Context(), m, func(ctx context.Context) error {
			want.ErrorIs(t, lockErr(ctx, m), redlatch.ErrDeadlock)
			want.Equal(t, "releases", node.Count("release"), 0)
			return errWork
		})
		want.Equal(t, "error", err, errWork)
		want.Equal(t, "releases", node.Count("release"), 1)
	})
}

func TestDoSaysWhyTheFunctionWasNotRun(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Refuse)
		err := redlatch.Do(t.Context(), redlatch.Within(newProvider(t, node).Mutex("m"), 0), nil)
		want.ErrorIs(t, err, redlatch.ErrNotRun, redlatch.ErrNotAcquired)
		want.Equal(t, "message", err.Error(), `redlatch: mutex "m": held or awaited by another client`)
	})
}

func TestDoRejectsANilLock(t *testing.T) {
	for _, l := range []redlatch.Locker{nil, (*redlatch.Mutex)(nil)} {
		err := redlatch.Do(t.Context(), l, nil)
		want.ErrorIs(t, err, redlatch.ErrNotRun, redlatch.ErrInvalid)
		want.ErrorContains(t, err, "the Locker is nil")
	}
}

func TestDoReportsALossThatTheFunctionIgnores(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.Refuse)
		err := redlatch.Do(t.Context(), newProvider(t, node).Mutex("m"), func(ctx context.Context) error {
			time.Sleep(time.Minute)
			want.ErrorIs(t, context.Cause(ctx), redlatch.ErrLost)
			return nil
		})
		want.ErrorIs(t, err, redlatch.ErrLost)
		want.ErrorIsNot(t, err, redlatch.ErrNotRun)
	})
}

func TestDoKeepsTheLockAfterItsContextEnds(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newProvider(t, node).Mutex("m")
		err := redlatch.Do(fake.Timeout(t, time.Second), m, func(ctx context.Context) error {
			time.Sleep(time.Minute)
			want.ErrorIs(t, ctx.Err(), context.DeadlineExceeded)
			return nil
		})
		want.NoError(t, err)
		synctest.Sleep(0)
		want.Equal(t, "releases", node.Millis("release"), []int{60000})
	})
}
