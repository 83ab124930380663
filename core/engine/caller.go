package engine

import (
	"container/list"
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/observe"
)

// A caller is one call of Lock, TryLock or Acquire.
type caller struct {
	resource *Resource
	ctx      context.Context
	start    time.Time
	lease    *lockLease // created by prepareLease, and started when the call gets the lock

	queuedCaller                // not used by TryLock
	leaseless    *leaselessCall // nil unless the call is Acquire
}

// queuedCaller is the part of a caller that its localQueue uses. localQueue.mu guards it until the caller has been
// removed from the queue.
type queuedCaller struct {
	element *list.Element // nil once the caller has been removed; then ready receives its outcome
	ready   chan outcome
	group   *callerGroup

	contended        bool      // the call has had to wait for another holder or waiter
	waitingSince     time.Time // when the Waiting event was emitted; zero if it was not
	reportedPosition int       // the Position of the last Moved event
	turnEnds         time.Time // until then, a new delegate for this reader goes to the front of the nodes' queues
}

type outcome struct {
	lease *core.Lease
	err   error
}

// A leaselessCall is the part of a caller that only Acquire uses.
type leaselessCall struct {
	giveUp   func(refusal error) bool // called with localQueue.mu held
	acquired Acquired                 // set before the caller receives its outcome
}

// fail reports that the call returns no lease, and returns the error for the user.
func (c *caller) fail(err error) error {
	reason := reasonFor(err)
	err = c.resource.Wrap(err)
	c.emitOutcome(observe.Event{Kind: observe.NotAcquired, Err: err, Reason: reason})
	return err
}

// emitOutcome emits the event that ends the call, and reports whether the observer will receive it.
func (c *caller) emitOutcome(e observe.Event) bool {
	events := c.resource.engine.events
	if events == nil {
		return false
	}

	e = c.resource.event(c.ctx, e)
	e.Took = time.Since(c.start)
	if c.waitingSince.IsZero() {
		return events.Emit(e)
	}
	e.Waited = max(time.Since(c.waitingSince), time.Nanosecond)
	return events.EmitAlways(e)
}

func reasonFor(err error) observe.Reason {
	switch _, isNodeError := errors.AsType[*core.NodeError](err); {
	case errors.Is(err, core.ErrNotAcquired):
		return observe.Contended
	case errors.Is(err, core.ErrInvalid):
		return observe.Invalid
	case errors.Is(err, errEngineClosed):
		return observe.Closed
	case errors.Is(err, core.ErrDeadlock):
		return observe.Deadlock
	case isNodeError:
		return observe.Outage
	default:
		return observe.Canceled
	}
}
