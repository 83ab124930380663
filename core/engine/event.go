package engine

import (
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/observe"
)

// describe fills in which lock e is about.
func (r *Resource) describe(e observe.Event) observe.Event {
	e.Lock, e.Type, e.Node = r.name, r.spec.Type, -1
	e.Shared, e.Fixed = r.spec.Weight == 0, r.timing.isFixed()
	return e
}

// event is like describe for an event that belongs to the call whose context is ctx, which may be nil.
func (r *Resource) event(ctx context.Context, e observe.Event) observe.Event {
	if ctx != nil {
		e.Context = context.WithoutCancel(ctx)
	}
	return r.describe(e)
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
	var nodeErr *core.NodeError
	switch {
	case errors.Is(err, core.ErrNotAcquired):
		return observe.Contended
	case errors.Is(err, core.ErrInvalid):
		return observe.Invalid
	case errors.Is(err, errEngineClosed):
		return observe.Closed
	case errors.Is(err, core.ErrDeadlock):
		return observe.Deadlock
	case errors.As(err, &nodeErr):
		return observe.Outage
	default:
		return observe.Canceled
	}
}

// Emit reports to the observer that something has happened to the acquisition on the node that sent
// reply.
func (a *Acquisition) Emit(kind observe.Kind, reply Reply) {
	r := a.resource
	e := r.describe(observe.Event{Kind: kind, ID: a.id})
	if reply.Err != nil {
		e.Err = reply.Err.Err
	}
	r.engine.events.Emit(r.nodes[reply.Node].Event(e))
}
