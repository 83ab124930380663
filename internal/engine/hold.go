package engine

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/random"
	"github.com/redlatch/redlatch/internal/script"
	"github.com/redlatch/redlatch/observe"
)

// A hold carries out what package quorum decides about one acquisition: it keeps the time, and lets its seats make the calls. mu
// guards all of it. Its methods are called with mu held, unless they say otherwise or are exported.
type hold struct {
	monitor
	script.Hold
	lock  *Lock
	ctx   context.Context // of the caller, whose values all calls have
	left  atomic.Bool     // nobody waits for an answer any more
	m     *quorum.Hold
	seats []seat      // by node
	look  quorum.Time // when to look at the machine again
	over  bool        // what follows from its end has been done
	attempt
	serving
}

// attempt is what a hold has for asking the nodes.
type attempt struct {
	plain     int64         // the token with which plain commands ask first; 0: a script does
	asked     quorum.Moment // when nodes last were, by script
	fence     int64         // the token that was proposed to them
	place     int64         // in the lines, by the servers' clocks; 0: not known
	came      quorum.Time   // when the waiter did
	final     error         // that no waiting mends
	successor *hold         // that waits on in its place
	gate      place         // of a caller that has left
	listed    bool          // messages reach it
	heard     bool          // the observer was told that the ticket was called
	told      int           // the place in line, from 1, as the observer was told
}

// newHold returns an acquisition with a new id.
func (l *Lock) newHold(ctx context.Context) *hold {
	h := &hold{Hold: l.like, lock: l, ctx: ctx, seats: make([]seat, len(l.nodes)), serving: serving{slot: -1}}
	h.ID = random.ID(l.Group.label)
	for i, n := range l.nodes {
		h.seats[i].h, h.seats[i].i, h.seats[i].node = h, i, n
	}
	return h
}

// called takes the message that the ticket was called; nil: one may have been missed. It locks mu.
func (h *hold) called(got *script.Answer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.m.Phase == quorum.Over || h.m.Phase == quorum.Held && got == nil {
		return
	}
	if now := h.lock.set.Now(); got != nil && got.Granted && h.m.On[0].Given(now, got.Token) {
		h.slot = got.Slot
	} else {
		h.m.Called(now)
	}
	if got != nil && h.m.Phase == quorum.Trying && !h.heard {
		h.heard = true
		h.tell(observe.Event{Kind: observe.Called}, false)
	}
	if len(h.seats) == 1 && h.m.Phase == quorum.Trying { // its caller asks, which takes no other goroutine
		h.notify()
	} else {
		h.step()
	}
}

// step does what is due now, except for the extensions of a lease: see Act.
func (h *hold) step() {
	now := h.lock.set.Now()
	h.look = h.m.Check(now)
	if h.m.Phase == quorum.Over && !h.over {
		h.ends()
	}
	early := false           // what is next may come a little earlier
	leased := h.lease != nil // else an extension is a token that is written back
	for i := range h.seats {
		s, r := &h.seats[i], &h.m.On[i]
		verb, due := r.Due()
		for ; due <= now.Mono && !(leased && verb == quorum.Extend); verb, due = r.Due() {
			s.send(verb, now)
		}
		if verb == quorum.Release && due != quorum.Never {
			s.later(due, now.Mono)
		}
		if due < h.look {
			h.look, early = due, leased && verb == quorum.Extend && r.Tries() == 0
		}
	}
	if h.m.Phase == quorum.Held && leased {
		h.lock.set.Schedule.Postpone(&h.due, h.look, early)
	}
	h.notify()
}

// proceed is step for a caller. It makes the call to the only node itself, where that has answered soon all along: that
// costs half. It gives up mu meanwhile.
func (h *hold) proceed(ctx context.Context) {
	s, now := &h.seats[0], h.lock.set.Now()
	verb, due := h.m.On[0].Due()
	if len(h.seats) > 1 || due > now.Mono || !s.node.IsPrompt(ctx) ||
		verb == quorum.Acquire && !h.m.Waits && s.node.Remains.Of(h.lock.line) != nil {
		h.step()
		return
	}
	c := s.begin(verb, now)
	h.mu.Unlock()
	reply, err := s.node.RunPromptly(c.values, ctx.Done(), c.Call, cluster.Soon)
	h.mu.Lock()
	if err == cluster.ErrSlow { // once more, with all the time that a call has
		if verb == quorum.Acquire {
			s.strays.Store(true)
		}
		go s.make(c)
		h.step()
		return
	}
	defer h.lock.set.Calls.Ended()
	s.answered(c, reply, err)
}

// finish ends the hold.
func (h *hold) finish(why quorum.Reason) {
	h.m.End(why, h.lock.set.Now())
	h.step()
}

// ends does what follows from the end of the hold.
func (h *hold) ends() {
	l := h.lock
	h.over = true
	h.left.Store(true)
	if h.m.Reason == quorum.Yields {
		now := l.set.Now()
		if h.m.ToTheEnd {
			h.came, h.place = now.Mono, l.set.Proposal(now.Mono)
		}
		h.successor = l.newHold(h.ctx)
		h.successor.m, h.successor.place, h.successor.came, h.successor.serves = h.m.Successor(now), h.place, h.came, h.serves
	}
	if h.listed {
		l.Group.enlist(h.ID, nil)
	}
	for i, n := range l.nodes {
		if h.m.On[i].Stands() {
			n.Remains.Begin(l.line, &h.seats[i].removal)
		}
	}
	if h.lease != nil {
		l.set.Schedule.Remove(&h.due)
		if h.m.Reason != quorum.Left {
			h.lease.lose()
		}
	}
}

// hopeless ends an acquisition where more nodes fail in a way that no waiting mends than a majority can do without.
func (h *hold) hopeless() {
	lasting := 0
	for i := range h.seats {
		switch s := &h.seats[i]; {
		case errors.Is(s.err, core.ErrInvalid):
			h.final = cluster.Invalid(s.err, s.node.Failed)
		case s.err != nil && !rideable(s.err):
			lasting++
		}
	}
	if lasting > h.m.Spare() {
		h.final = h.lock.failed(h.failures(nil, nil))
	}
	if h.final != nil {
		h.m.End(quorum.Outage, h.lock.set.Now())
	}
}
