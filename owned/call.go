package owned

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/observe"
)

// A call is one call of a method that acquires, renews or releases. However many requests it takes, it is one piece of
// work for a provider that is shutting down, and one event for an observer.
type call struct {
	set       *Set
	operation observe.Operation
	owner     string
}

// run checks the set, calls checkArguments for each of its locks, and then calls work, which must use the context that
// it is given.
func (c *call) run(ctx context.Context, checkArguments func(*Lock) error, work func(context.Context) error) error {
	if err := c.set.checkMembers(); err != nil {
		return err // there may be no provider to tell
	}

	start := time.Now()
	if err := c.set.check(checkArguments); err != nil {
		return c.report(ctx, start, err)
	}

	begin := engine.BeginWork
	if c.operation == observe.Release {
		begin = engine.BeginRelease
	}
	workCtx, end, err := begin(ctx, c.set.resources())
	if err != nil {
		return c.report(ctx, start, err)
	}
	defer end() // after the event, so that Close delivers it
	return c.report(ctx, start, work(workCtx))
}

// report emits the call's event, and returns err.
func (c *call) report(ctx context.Context, start time.Time, err error) error {
	first := c.set.locks[0].resource
	if !first.IsObserved() {
		return err
	}

	e := observe.Event{
		Kind: observe.OwnedCall, Operation: c.operation, Count: len(c.set.locks), Took: time.Since(start),
		Owner: strings.Clone(c.owner[:min(len(c.owner), MaxOwnerSize)]), // the event outlives the call
		Err:   err, Reason: c.lossReason(err),
	}
	if _, hasData := errors.AsType[*HeldError](err); hasData {
		e.Err = failure.WithMessage(core.ErrNotAcquired, err.Error())
	}
	first.Emit(ctx, e)
	return err
}

// lossReason returns how the owner has lost a lock, or "" if err does not show that it has.
func (c *call) lossReason(err error) observe.Reason {
	switch {
	case errors.Is(err, core.ErrRevoked):
		return observe.Revoked
	case errors.Is(err, core.ErrLost), c.operation != observe.Acquire && isGone(err):
		return observe.Missing
	default:
		return ""
	}
}
