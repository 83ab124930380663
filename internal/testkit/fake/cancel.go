package fake

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

// CancelAtEachUse calls [Run] repeatedly. The nth run cancels ctx during the nth call of any of its methods. The last
// run is the first with fewer than n such calls, so it is not canceled, and must succeed.
//
// The test passes ctx to one call that acquires a lock, and returns that call's error. Creating a lease reads the
// context's values, so one run cancels ctx after the lock has been granted, but before the caller has received it.
// At least one run must succeed although it was canceled.
func CancelAtEachUse(t *testing.T, test func(t *testing.T, ctx context.Context) error) {
	t.Helper()
	lateSuccesses := 0
	for n := 1; ; n++ {
		var err error
		var wasCanceled bool
		Run(t, func(t *testing.T) {
			t.Logf("canceling the context at use %d", n)
			ctx := &countdownContext{}
			ctx.inner, ctx.cancel = context.WithCancel(t.Context())
			ctx.usesLeft.Store(int64(n))

			err = test(t, ctx)
			wasCanceled = ctx.inner.Err() != nil
		})

		if !wasCanceled {
			want.NoError(t, err)
			break
		}
		if err == nil {
			lateSuccesses++
		}
	}
	if lateSuccesses == 0 {
		t.Error("no call succeeded after its context had been canceled")
	}
}

// A countdownContext cancels itself when its methods have been called a given number of times. That call may sleep with
// a lease's mutex held, so a test hangs if another goroutine needs the mutex at the same instant.
type countdownContext struct {
	inner    context.Context
	cancel   context.CancelFunc
	usesLeft atomic.Int64
}

func (c *countdownContext) use() context.Context {
	if c.usesLeft.Add(-1) == 0 {
		c.cancel()
		time.Sleep(time.Nanosecond) // in virtual time, this lets every other goroutine react first
	}
	return c.inner
}

func (c *countdownContext) Deadline() (time.Time, bool) { return c.use().Deadline() }
func (c *countdownContext) Done() <-chan struct{}       { return c.use().Done() }
func (c *countdownContext) Err() error                  { return c.use().Err() }
func (c *countdownContext) Value(key any) any           { return c.use().Value(key) }
