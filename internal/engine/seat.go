package engine

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/script"
	"github.com/redlatch/redlatch/observe"
)

// A seat is a hold at one of its nodes: it makes the calls there, and brings back their answers (answer.go). Its methods are called
// with the hold's mutex held, unless they say otherwise or are exported.
type seat struct {
	h    *hold
	i    int // of the node, and of its record
	node *cluster.Node

	calls   int         // so far
	err     error       // the last failure
	ticket  string      // that may stand there; empty: none
	alone   string      // the value that plain commands have written, if that is all that stands there
	refused quorum.Time // when it last did, with a subscription that works; 0: it has not
	holds   quorum.Time // until then at least others have the place, unless it is given back
	removal cluster.Removal
	strays  atomic.Bool // a call was made once more, and the first one may still arrive
	waking  bool        // a release will be sent there later
	probes  bool        // that finds out whether the node is back
}

// A call is what a seat sends.
type call struct {
	script.Call
	verb    quorum.Verb
	began   quorum.Moment
	values  context.Context // of the holder at that time
	value   string          // that plain commands write, or a release deletes; empty: there is none
	anew    bool            // the waiter's last call has timed out, so this one needs a new connection
	routine bool            // an extension for which no caller waits
}

// begin counts a call that begins now.
func (s *seat) begin(verb quorum.Verb, now quorum.Moment) call {
	h, l, c := s.h, s.h.lock, call{verb: verb, began: now, values: s.h.ctx}
	switch {
	case verb == quorum.Acquire && h.plain != 0 && h.m.Phase == quorum.Trying:
		c.Call, c.value = h.Take(h.plain)
	case verb == quorum.Acquire:
		if h.asked != now && !l.Shared { // all nodes that are asked together mint the same token, and need not write it to each other
			h.asked, h.fence = now, l.set.Proposal(now.Mono)
		}
		c.Call = h.Acquire(h.fence, max(h.serves, 1), l.set.Opt.RestartGuard, s.stands())
		c.anew = h.m.Waits && s.err != nil && l.set.TimedOut(s.err)
	case verb == quorum.Extend:
		c.Call, c.routine = h.Extend(h.m.Token), h.lease != nil && h.lease.confirms == 0
		if l.Shared && l.set.Opt.RestartGuard == 0 {
			c.Call = c.WithoutLine()
		}
	case verb == quorum.Repair:
		c.Call = h.Repair(h.m.Token, s.name(), h.m.On[s.i].Latest())
	case h.successor != nil:
		c.Call = h.Release(0, s.ticket, 0, h.successor.seats[s.i].waits())
	case h.least > now.Mono:
		rest := time.Duration(h.least - now.Mono)
		c.Call = h.Release(h.plain, s.ticket, rest+cluster.Drift(rest), script.Ticket{})
	default:
		c.Call, c.value = h.Release(h.plain, s.ticket, 0, script.Ticket{}), s.alone
	}
	s.alone, s.calls = "", s.calls+1
	h.m.On[s.i].Sent(verb, now)
	l.set.Calls.Begun()
	return c
}

// A called waiter must come for the lock within claimTime, or four round trips. Without push it gets pollMore in addition, since it
// only polls.
const (
	claimTime = 100 * time.Millisecond
	pollMore  = 150 * time.Millisecond
	maxClaim  = 2 * time.Second
)

// name returns the name of the hold's ticket. Messages that it was called reach a waiter from then on.
func (s *seat) name() string {
	if h := s.h; s.ticket == "" {
		claim, term, channel := claimTime+pollMore, time.Duration(0), ""
		if h.m.Waits {
			claim, channel = max(claimTime, 4*s.node.Health.RoundTrip()), s.node.Waiters.Channel
			if !s.node.Waiters.Exists() {
				claim += pollMore
			} else if h.lock.set.Opt.GrantByMessage && h.serves <= 1 { // a message has one token
				term = h.Expiry
			}
			h.listed = true
			h.lock.Group.enlist(h.ID, h)
		}
		s.ticket = h.Ticket(min(claim, maxClaim), term, channel)
	}
	return s.ticket
}

// stands returns the hold's place in the line, as scripts take it.
func (s *seat) stands() script.Ticket {
	switch h := s.h; {
	case h.m.GoesFirst():
		return script.Ticket{Name: s.name(), Place: script.First}
	case h.m.Waits:
		return script.Ticket{Name: s.name(), Place: h.place, Waited: h.lock.set.Since(h.came)}
	}
	return script.Ticket{}
}

// waits returns the place of a successor, if it waits at this node. It locks the mutex.
func (s *seat) waits() script.Ticket {
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	if s.h.m.Phase != quorum.Trying || !s.h.m.On[s.i].Stands() {
		return script.Ticket{}
	}
	return s.stands()
}

// send makes a call, which begins now, in another goroutine.
func (s *seat) send(verb quorum.Verb, now quorum.Moment) {
	if c := s.begin(verb, now); verb == quorum.Acquire || verb == quorum.Repair {
		go s.make(c)
	} else {
		s.node.Backlog.Send(func() { s.make(c) })
	}
}

// IsOver and Extend are what a node's backlog asks of an extension that waits there.
func (s *seat) IsOver() bool { return s.h.left.Load() }

func (s *seat) Extend() {
	h := s.h
	h.mu.Lock()
	if verb, _ := h.m.On[s.i].Due(); !h.lease.check() || verb != quorum.Extend {
		h.mu.Unlock()
		return
	}
	c := s.begin(quorum.Extend, h.lock.set.Now())
	h.step() // another one is due if this one hangs
	h.mu.Unlock()
	s.make(c)
}

// make makes a call that has begun, and locks the mutex for its answer.
func (s *seat) make(c call) {
	growStack()
	defer s.h.lock.set.Calls.Ended()
	reply, err := s.run(c)
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	s.answered(c, reply, err)
}

// roomIndex is a variable so that the compiler cannot do without the room.
var roomIndex int

// growStack makes a new goroutine's stack as large as clients need, while there is nothing on it to copy: that took a fifth
// of the time of a call.
//
//go:noinline
func growStack() byte {
	var room [8 << 10]byte
	return room[roomIndex]
}

// run makes a call, without the mutex.
func (s *seat) run(c call) (script.Reply, error) {
	h, l, n := s.h, s.h.lock, s.node
	ctx := &cluster.CallContext{Values: c.values, Left: &h.left, Keeps: c.verb == quorum.Extend, Routine: c.routine}
	if c.verb == quorum.Release {
		ctx.Context, ctx.Removes = l.set.Silence(), true // its answer is worth as much when it comes late
		if c.value != "" && n.Drop(c.Key, c.value, func(c script.Call) (script.Reply, error) { return n.Run(ctx, c) }) {
			return nil, nil
		}
		reply, err := n.Run(ctx, c.Call)
		if failure.Served(err) { // the slot is being moved
			return n.Run(ctx, c.WithoutLine())
		}
		return reply, err
	}
	ctx.Context = l.set.Window()
	if c.anew {
		ctx.Context = l.set.Silence() // if the answer is too late, the connection is there for the next call
	}
	if c.verb != quorum.Extend { // which creates nothing
		ctx.Strays = &s.strays
	}
	if c.verb != quorum.Acquire || h.m.Waits || c.value != "" {
		return l.run(n, ctx, c.Call)
	}
	// An earlier hold of this process may still stand on the node, and is no other's. So an acquisition that does not wait in line
	// is sent again when that hold has been removed.
	met := n.Remains.Of(l.line)
	reply, err := l.run(n, ctx, c.Call)
	switch {
	case err != nil || met == nil || reply.Status() != script.Not || h.left.Load():
		return reply, err
	case !met.Await(ctx, l.trip(time.Second)):
		return nil, errRemains
	}
	return l.run(n, ctx, c.Call)
}

// probePause is the time from one release to the next for the one hold that finds out whether a node is back. The others
// hear of it from the answer.
const probePause = quorum.Time(100 * time.Millisecond)

// later looks at the release again when it is due.
func (s *seat) later(due, now quorum.Time) {
	if s.waking {
		return
	}
	if due > now+probePause && s.h.m.On[s.i].Tries() > 0 && (s.probes || s.node.Health.Retrying.CompareAndSwap(false, true)) {
		s.probes, due = true, now+probePause
	}
	h := s.h
	s.waking = h.lock.set.Schedule.Retry(s.node, due, func(hurried bool) {
		h.mu.Lock()
		defer h.mu.Unlock()
		s.waking = false
		if hurried || s.probes {
			h.m.Hurry(h.lock.set.Now())
		}
		h.step()
	})
	if !s.waking { // too many releases wait already, or the set is closed
		s.gone(h.m.On[s.i].Stands())
	}
}

// gone notes that nothing is sent any more for what stood on the node; abandoned: it may still stand there.
func (s *seat) gone(abandoned bool) {
	if abandoned {
		s.tell(observe.Event{Kind: observe.Abandoned, Err: cmp.Or(s.err, errDropped)})
	}
	if s.probes {
		s.probes = false
		s.node.Health.Retrying.Store(false)
	}
	s.node.Remains.End(s.h.lock.line, &s.removal)
}
