//go:build go1.25

package fake

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

// CancelAtEachUse runs test repeatedly, as a [Subtest]. The nth run cancels ctx just as one of its methods is called
// for the nth time. The last run is the first that makes fewer calls, so it is not canceled.
//
// The test passes ctx to one call that acquires a lock, and returns that call's error. Creating a lease reads the
// context's values, so one run cancels ctx after the lock has been granted, but before the caller has received it.
// CancelAtEachUse fails unless some call succeeds although it was canceled, which shows that such a race took place.
func CancelAtEachUse(t *testing.T, test func(t *testing.T, ctx context.Context) error) {
	t.Helper()
	lateSuccesses := 0
	for n, wasCanceled := 1, true; wasCanceled && !t.Failed(); n++ {
		wasCanceled = false
		Subtest(t, fmt.Sprint("use ", n), func(t *testing.T) {
			ctx := &countdownContext{}
			ctx.inner, ctx.cancel = context.WithCancel(t.Context())
			ctx.usesLeft.Store(int64(n))

			err := test(t, ctx)
			wasCanceled = ctx.inner.Err() != nil
			switch {
			case !wasCanceled:
				want.NoError(t, err)
			case err != nil:
				want.ErrorIs(t, err, context.Canceled)
			default:
				lateSuccesses++
			}
		})
	}
	if lateSuccesses == 0 && !t.Failed() {
		t.Error("no call succeeded after its context had been canceled")
	}
}

// A countdownContext cancels itself when its methods have been called a given number of times.
type countdownContext struct {
	inner    context.Context
	cancel   context.CancelFunc
	usesLeft atomic.Int64
}

func (c *countdownContext) use() context.Context {
	if c.usesLeft.Add(-1) == 0 {
		c.cancel()
	}
	return c.inner
}

func (c *countdownContext) Deadline() (time.Time, bool) { return c.use().Deadline() }
func (c *countdownContext) Done() <-chan struct{}       { return c.use().Done() }
func (c *countdownContext) Err() error                  { return c.use().Err() }
func (c *countdownContext) Value(key any) any           { return c.use().Value(key) }
