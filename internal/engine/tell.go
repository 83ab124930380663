package engine

import (
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/observe"
)

// about fills in which lock an event is about, and in whose context.
func (l *Lock) about(ctx context.Context, e observe.Event) observe.Event {
	e.Lock, e.Type, e.Shared, e.Node, e.Context = l.Name, l.Named, l.Shared, -1, context.WithoutCancel(ctx)
	return e
}

// about fills in which hold an event is about.
func (h *hold) about(e observe.Event) observe.Event {
	e.Owner, e.Token = h.ID, h.m.Token-int64(h.spare)
	return h.lock.about(h.ctx, e)
}

// tell tells the observer about the hold, and reports whether it will know. It must if it knows what ends with the event.
func (h *hold) tell(e observe.Event, must bool) bool {
	return h.lock.set.Observer.Exists() && h.lock.set.Observer.Tell(h.about(e), must)
}

// tell tells what a node does with the hold.
func (s *seat) tell(e observe.Event) { s.node.Tell(s.h.about(e), false) }

// tellPlace tells the place in line, when that is another one.
func (h *hold) tellPlace() {
	if place := h.m.Place() + 1; place > 0 && place != h.told {
		h.told = place
		h.tell(observe.Event{Kind: observe.Place, Place: place}, false)
	}
}

// tellWaits tells, once, that the call does.
func (c *caller) tellWaits() {
	set := c.lock.set
	if c.waits == 0 && set.Observer.Exists() && set.Observer.Tell(c.lock.about(c.ctx, observe.Event{Kind: observe.Waits}), false) {
		c.waits = set.Mono()
	}
}

// tellRefused tells that the call returns without a lease.
func (c *caller) tellRefused(err error) {
	if set := c.lock.set; set.Observer.Exists() {
		set.Observer.Tell(c.lock.about(c.ctx, c.took(observe.Event{Kind: observe.Refused, Err: err, Reason: reason(err)})), c.waits != 0)
	}
}

// took fills in how long the call has taken, and how long ago the observer was told of a wait, which is never 0 if it was.
func (c *caller) took(e observe.Event) observe.Event {
	now := c.lock.set.Mono()
	e.Took = time.Duration(now - c.began)
	if c.waits != 0 {
		e.Waited = time.Duration(max(now-c.waits, 1))
	}
	return e
}

// reason says in a word why a call returns without a lease.
func reason(err error) observe.Reason {
	switch {
	case errors.Is(err, failure.ErrNotAcquired):
		return observe.Others
	case errors.Is(err, core.ErrInvalid):
		return observe.Invalid
	case errors.Is(err, errShut):
		return observe.Closed
	case errors.Is(err, failure.ErrDeadlock):
		return observe.Deadlock
	case errors.Is(err, errUnasked):
		return observe.Cancelled
	}
	return observe.Outage
}
