package engine

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/observe"
)

// A Lease is one lease of a hold, which may serve several callers of this process one after another: a release hands it to
// the next in the local line, without a word to the nodes. Its acquisition has reserved a run of tokens for that. Methods that are not
// exported are called with the hold's mutex held.
type Lease struct {
	Token int64 // the fencing token; 0: it has none
	Slot  int   // of a permit; -1: it is none

	end   func(cause error) // tells the caller
	of    *hold
	began quorum.Time // when the observer was told of it; 0: it was not
	ended quorum.Time // when it was handed on; 0: it was not
	ask   func()      // nil: the holder does not want to know whether somebody asks for the lock

	confirms int // calls of Confirm that wait
}

// serving is what a hold that is held has for its callers.
type serving struct {
	due    cluster.Timer
	lease  *Lease      // the present one
	slot   int         // of a permit; -1: it is none
	least  quorum.Time // until then nobody else is to have the lock; 0: whenever
	serves int         // how many leases it may serve; 0: one
	spare  int         // tokens that are left for that
	err    error       // why it was lost
}

// begin lets a hold that has won be held by a caller.
func (h *hold) begin(c *caller) (*Lease, error) {
	if !h.lock.set.Schedule.Add(h, &h.due, h.look) {
		h.finish(quorum.Left)
		return nil, h.lock.closed()
	}
	h.lock.set.Saw(h.m.Token)
	h.spare = max(h.serves-1, 0)
	return h.give(c), nil
}

// give makes a lease for a caller.
func (h *hold) give(c *caller) *Lease {
	t := &Lease{Token: h.m.Token - int64(h.spare), Slot: h.slot, end: c.end, of: h}
	h.lease, h.ctx = t, c.ctx
	if set := h.lock.set; set.Observer.Exists() {
		now := set.Now()
		if h.tell(c.took(observe.Event{Kind: observe.Acquired, Left: time.Duration(h.m.Until.Left(now))}), c.waits != 0) {
			t.began = now.Mono
		}
	}
	return t
}

// close ends the lease.
func (t *Lease) close(cause error, kind observe.Kind, why observe.Reason) {
	h := t.of
	if t.began != 0 {
		h.tell(observe.Event{Kind: kind, Reason: why, Err: h.err, Took: h.lock.set.Since(t.began)}, true)
	}
	if t.ask != nil {
		for _, n := range h.lock.nodes {
			n.Holders.Unlisten()
		}
	}
	t.end(cause)
}

// losses say why leases are lost.
var losses = map[quorum.Reason]struct {
	why observe.Reason
	err error
}{
	quorum.Deadline: {observe.Deadline, errors.New("its deadline passed before a majority confirmed an extension")},
	quorum.Majority: {observe.Majority, errors.New("the server, or a majority of several, no longer has it")},
	quorum.Clock:    {observe.Clock, errors.New("the wall clock passed its deadline early: the machine was suspended, or the clock was set")},
	quorum.Revoked:  {observe.Revoked, failure.ErrRevoked},
	quorum.Overdue:  {observe.Overdue, failure.ErrOverdue},
}

// lose ends the lease of a hold that was lost.
func (t *Lease) lose() {
	h, loss := t.of, losses[t.of.m.Reason]
	h.err = h.lock.errorf(failure.ErrLost, "%w", loss.err)
	failures := h.failures(h.lock.set.ErrNoAnswer, func(r *quorum.Record) bool { return r.Awaits() && h.m.Reason == quorum.Deadline })
	if failures != nil && h.m.Reason != quorum.Clock {
		h.err = failure.Errorf("%w: %w", h.err, failures)
	}
	t.close(h.err, observe.Lost, loss.why)
}

// check ends the lease where its deadline has passed, and reports whether it is held.
func (t *Lease) check() bool {
	h := t.of
	if h.m.Phase == quorum.Held && h.m.Until.Left(h.lock.set.Now()) <= 0 {
		h.step()
	}
	return h.m.Phase == quorum.Held && h.lease == t
}

// held calls do with the mutex held, unless the lease has ended.
func (t *Lease) held(do func(h *hold)) {
	t.of.mu.Lock()
	defer t.of.mu.Unlock()
	if t.check() {
		do(t.of)
	}
}

// ValidUntil returns the deadline, and ends the lease if that has passed.
func (t *Lease) ValidUntil() time.Time {
	h, set := t.of, t.of.lock.set
	h.mu.Lock()
	defer h.mu.Unlock()
	if now := set.Now(); t.check() {
		if until := now.Mono + h.m.Until.Left(now); until < h.m.Until.Mono-int64(time.Millisecond) { // by the wall clock
			return set.At(until)
		}
	}
	return set.At(cmp.Or(t.ended, h.m.Until.Mono))
}

// Confirm asks the nodes now: a majority has to extend the hold in calls that begin from now on.
func (t *Lease) Confirm(ctx context.Context) error {
	h, l := t.of, t.of.lock
	h.mu.Lock()
	defer h.mu.Unlock()
	if !t.check() {
		return h.err
	}
	began := l.set.Now()
	t.confirms++
	defer func() { t.confirms-- }()
	h.m.Hurry(began)
	h.step()
	got := t.majority(ctx, began.Mono, func(i int) (bool, bool) {
		extended, failed := h.m.On[i].Confirms(began.Mono)
		return extended, failed || h.m.Phase != quorum.Held || h.lease != t
	})
	switch {
	case !t.check():
		return h.err
	case got == reached:
		return nil
	case got == open && ctx.Err() == nil:
		return l.says(ctx, h.failures(l.set.ErrNoAnswer, each), began.Mono, -1)
	}
	return l.says(ctx, h.failures(errLeft, each), began.Mono, -1)
}

// Listen calls ask when somebody asks for the lock.
func (t *Lease) Listen(ask func()) {
	t.held(func(h *hold) {
		t.ask = ask
		for _, n := range h.lock.nodes {
			n.Holders.Listen()
		}
	})
}

// HoldAtLeast lets nobody else have the lock for that time from now on, whatever becomes of the lease.
func (t *Lease) HoldAtLeast(d time.Duration) {
	t.held(func(h *hold) {
		now := h.lock.set.Now()
		h.least = now.Mono + int64(d)
		if h.m.Until.Left(now) < int64(d) { // the nodes would let others in before, if the holder died now
			h.m.Hurry(now)
			h.step()
		}
	})
}

// Overdue ends a lease that was held for as long as it may be.
func (t *Lease) Overdue() { t.held(func(h *hold) { h.finish(quorum.Overdue) }) }

// Act does what is due, or will be very soon. The extensions of many leases go to a node together, so a lease sends none by itself:
// it lines up in the node's backlog.
func (h *hold) Act() {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.lock.set.Mono()
	for i, n := range h.lock.nodes {
		r := &h.m.On[i]
		if verb, due := r.Due(); verb == quorum.Extend && (due <= now || r.Tries() == 0 && due <= now+h.lock.set.Schedule.Grace()) {
			r.Queued()
			n.Backlog.Extend(h.m.Until.Mono, &h.seats[i])
		}
	}
	h.step()
}

// Hear takes a message to holders: somebody asks for the lock, or has revoked the lease.
func (h *hold) Hear(message string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch t := h.lease; {
	case !t.check():
	case message == pleaseRelease+h.ID && t.ask != nil:
		h.tell(observe.Event{Kind: observe.Asked}, false)
		t.ask()
	case message == lookNow+h.ID:
		h.m.Hurry(h.lock.set.Now())
		h.step()
	}
}
