package owned

import (
	"context"
	"time"
)

// withGrace returns a context that ends with ctx, but lasts at least for grace. Calling stop detaches it from ctx.
func withGrace(ctx context.Context, grace time.Duration) (_ context.Context, stop func() bool) {
	graceEnds := time.Now().Add(grace)
	detached, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop = context.AfterFunc(ctx, func() {
		time.AfterFunc(time.Until(graceEnds), func() { cancel(context.Cause(ctx)) })
	})
	return graceContext{Context: detached, parent: ctx}, stop
}

// A graceContext reports its parent's error once it has ended, so that a deadline does not look like a cancellation.
type graceContext struct {
	context.Context
	parent context.Context
}

func (c graceContext) Err() error {
	if c.Context.Err() == nil {
		return nil
	}
	return c.parent.Err()
}
