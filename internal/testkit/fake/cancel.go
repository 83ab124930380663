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
// The test passes ctx to one call that acquires a lock, and returns that call's error. The call that cancels ctx then
// pauses: in one series of runs just until the other goroutines have reacted, and in another until a grant has had time
// to arrive. At least one run must succeed although it was canceled.
func CancelAtEachUse(t *testing.T, test func(t *testing.T, ctx context.Context) error) {
	t.Helper()
	if cancelAtEachUse(t, time.Nanosecond, test)+cancelAtEachUse(t, 10*time.Millisecond, test) == 0 {
		t.Error("no call succeeded after its context had been canceled")
	}
}

func cancelAtEachUse(t *testing.T, pause time.Duration, test func(*testing.T, context.Context) error) (late int) {
	t.Helper()
	for n := 1; ; n++ {
		var err error
		var wasCanceled bool
		Run(t, func(t *testing.T) {
			t.Logf("canceling the context at use %d, with a pause of %v", n, pause)
			ctx := &countdownContext{pause: pause}
			ctx.inner, ctx.cancel = context.WithCancel(t.Context())
			ctx.usesLeft.Store(int64(n))

			err = test(t, ctx)
			wasCanceled = ctx.inner.Err() != nil
		})

		if !wasCanceled {
			want.NoError(t, err)
			return late
		}
		if err == nil {
			late++
		}
	}
}

// A countdownContext cancels itself when its methods have been called a given number of times.
type countdownContext struct {
	inner    context.Context
	cancel   context.CancelFunc
	usesLeft atomic.Int64
	pause    time.Duration
}

func (c *countdownContext) use() context.Context {
	if c.usesLeft.Add(-1) == 0 {
		c.cancel()
		time.Sleep(c.pause)
	}
	return c.inner
}

func (c *countdownContext) Deadline() (time.Time, bool) { return c.use().Deadline() }
func (c *countdownContext) Done() <-chan struct{}       { return c.use().Done() }
func (c *countdownContext) Err() error                  { return c.use().Err() }
func (c *countdownContext) Value(key any) any           { return c.use().Value(key) }
