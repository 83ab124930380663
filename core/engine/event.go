package engine

import (
	"context"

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

// IsObserved reports whether the engine has an observer.
func (r *Resource) IsObserved() bool { return r.engine.events != nil }

// Emit reports e to the observer, as an event of this lock and of the call whose context is ctx. If e has an error but
// no reason, it gets the one that a failed Lock would have.
func (r *Resource) Emit(ctx context.Context, e observe.Event) {
	if e.Err != nil && e.Reason == "" {
		e.Reason = reasonFor(e.Err)
	}
	r.engine.events.Emit(r.event(ctx, e))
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
