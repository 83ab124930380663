package engine

import (
	"errors"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/script"
	"github.com/redlatch/redlatch/observe"
)

// answered makes an event of the answer to a call, and does what is due then.
func (s *seat) answered(c call, reply script.Reply, err error) {
	h, r, now := s.h, &s.h.m.On[s.i], s.h.lock.set.Now()
	if s.strays.Swap(false) || c.verb == quorum.Acquire && h.lock.set.TimedOut(err) {
		r.Strayed(now)
	}
	if err != nil || h.m.Phase != quorum.Over || h.lease != nil { // what an attempt met stays after what it left has been removed
		s.err = err
	}
	if err != nil && h.m.Phase == quorum.Trying && !rideable(err) {
		h.hopeless()
	}
	abandoned := c.verb == quorum.Release && err != nil && r.Stands() // unless it is sent again
	switch {
	case c.verb == quorum.Acquire:
		s.acquired(c, now, reply, err)
	case c.verb == quorum.Extend:
		s.extended(c, now, reply, err)
	case c.verb == quorum.Repair:
		done := err == nil && reply.Status() == script.Done
		r.PutBack(now, done, err != nil, reply.Time())
		if done && h.m.Phase == quorum.Held {
			s.tell(observe.Event{Kind: observe.Repaired})
		}
	case err == nil:
		r.Removed(now)
		if s.holds != 0 && h.Kind == script.Mutex { // it has waited, and so will the next one
			s.node.Plain.Missed(script.Vain, now.Mono)
		}
	case errors.Is(err, core.ErrClosed): // no other release will be told anything else
		r.Abandon()
	default:
		r.NotRemoved(now)
	}
	if h.m.Phase == quorum.Over && !r.Stands() {
		s.gone(abandoned)
	}
	h.step()
	h.gate.leaveAfter(h)
}

// rideable reports whether a call that has waited rides out a node's error: it passes, or somebody may mend it meanwhile.
func rideable(err error) bool {
	return !errors.Is(err, core.ErrInvalid) && !errors.Is(err, core.ErrClosed) && failure.Of(err) != failure.Mistake
}

// acquired takes the answer to an acquire script, or to plain commands.
func (s *seat) acquired(c call, now quorum.Moment, reply script.Reply, err error) {
	h, r := s.h, &s.h.m.On[s.i]
	var got script.Answer
	if err == nil && c.value == "" {
		got, err = reply.Acquired()
		s.err = err
	}
	switch {
	case err != nil:
		r.Failed(now, err != cluster.ErrBusy && err != errRemains && err != cluster.ErrLeft, failure.Served(err))
	case c.value != "" && reply.Status() == script.Done:
		r.Granted(c.began, now, h.plain)
		if s.calls == 1 {
			s.alone = c.value
		}
	case c.value != "":
		s.node.Plain.Missed(reply.Status(), now.Mono)
		r.Vain(now)
	case got.Guard != 0:
		r.Refused(now, -1, 0, -1)
		if h.m.Phase == quorum.Trying {
			h.final = h.lock.errorf(core.ErrInvalid, "Options.RestartGuard is %v, but %v is in force", h.lock.set.Opt.RestartGuard, got.Guard)
			h.m.End(quorum.Outage, now)
		}
	case got.Granted:
		if s.refused != 0 && now.Mono < s.holds { // so a release has called the ticket
			h.lock.Group.expectCall(s.node, s.refused)
		}
		r.Granted(c.began, now, got.Token)
		if h.lease == nil { // an earlier grant was read too late, and its slot may be another's by now
			h.slot = got.Slot
		}
	default:
		s.refused, s.holds = 0, c.began.Mono+int64(got.Left)
		if s.node.Waiters.Live.Load() {
			s.refused = c.began.Mono
		}
		h.heard, h.m.Self = h.heard && !got.Joined, h.Number()
		r.Refused(now, got.Place, got.By, int64(got.Left))
	}
}

// extended takes the answer to an extend script.
func (s *seat) extended(c call, now quorum.Moment, reply script.Reply, err error) {
	h, r, until := s.h, &s.h.m.On[s.i], s.h.m.Until
	switch {
	case err != nil:
		r.Unextended(now)
		if r.Tries() == 1 && h.m.Phase == quorum.Held {
			s.tell(observe.Event{Kind: observe.NotExtended, Err: err, Left: time.Duration(until.Mono - now.Mono)})
		}
	case reply.Status() == script.Done:
		r.Extended(c.began, now, reply.Time())
	default:
		r.Denied(c.began, now, reply.Time(), reply.Status() == script.Reserved)
	}
	if h.m.Phase == quorum.Held && h.m.Until.Mono-until.Mono > h.m.Cadence/16 && h.lease != nil { // and not only by what another node adds
		h.tell(observe.Event{Kind: observe.Extended, Left: time.Duration(until.Left(now))}, false)
	}
}
