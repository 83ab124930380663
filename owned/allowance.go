package owned

import (
	"context"
	"time"
)

// withAllowance returns a context that ends with ctx, but lasts at least for allowance. Calling stop detaches it from
// ctx.
func withAllowance(ctx context.Context, allowance time.Duration) (_ context.Context, stop func() bool) {
	allowanceEnds := time.Now().Add(allowance)
	detached, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop = context.AfterFunc(ctx, func() {
		time.AfterFunc(time.Until(allowanceEnds), func() { cancel(context.Cause(ctx)) })
	})
	return allowanceContext{Context: detached, parent: ctx}, stop
}

// An allowanceContext reports its parent's error once it has ended, so that a deadline does not look like a
// cancellation.
type allowanceContext struct {
	context.Context
	parent context.Context
}

func (c allowanceContext) Err() error {
	if c.Context.Err() == nil {
		return nil
	}
	return c.parent.Err()
}
