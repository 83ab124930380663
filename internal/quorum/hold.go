package quorum

import "slices"

// A Phase is how far a hold has come.
type Phase int8

const (
	Trying Phase = iota
	Held
	Over
)

// A Reason says why a hold has ended.
type Reason int8

const (
	None     Reason = iota
	Left            // its caller left, or released it
	Refused         // others stand in the way, for certain
	Outage          // nodes that failed, or were silent
	Late            // a majority granted, and too little validity was left
	Yields          // it had some nodes, and gives them back to the first in line
	Vain            // plain commands did not find the lock free
	Deadline        // lost: it passed before a majority extended
	Majority        // lost: a majority does not have it any more
	Clock           // lost: the wall clock passed the deadline
	Revoked         // lost: an operator has taken it
	Overdue         // lost: it was held for as long as it may be
)

// A Hold is one acquisition, with an id of its own that is never used again.
type Hold struct {
	*Rules
	On     []Record // by node
	Waits  bool     // it stands in the lines until it is held; else it is tried once
	Phase  Phase
	Reason Reason
	Token  int64  // the highest of its majority
	Until  Moment // the deadline
	attempt

	held    Time // since when it is
	hurried Time // when somebody last wanted to know whether it is held
	revoked bool // a node has said so
}

// New returns an acquisition that asks all nodes at that moment.
func New(r *Rules, waits bool, at Moment) *Hold {
	h := &Hold{Rules: r, On: make([]Record, r.Nodes), Waits: waits, attempt: attempt{began: at}}
	for i := range h.On {
		h.On[i].hold, h.On[i].next = h, at.Mono
	}
	return h
}

// Taken returns the acquisition that the only node has granted, in a call that began at t0, and when to extend it.
func Taken(r *Rules, t0, now Moment, token int64) (*Hold, Time) {
	h := New(r, false, t0)
	h.Phase, h.Token, h.Until, h.held, h.answered = Held, token, r.lasts(t0), now.Mono, true
	h.On[0] = Record{
		hold: h, next: r.firstExtension(now), ballot: ballot{vote: Grants, asked: t0.Mono},
		term: term{end: h.Until, had: true, token: token}, trace: trace{stands: true, sent: t0.Mono},
	}
	return h, h.On[0].next
}

// Count returns how many nodes vote so.
func (h *Hold) Count(v Vote) (n int) {
	for i := range h.On {
		if h.On[i].vote == v {
			n++
		}
	}
	return n
}

// Check looks at the clocks and at what the nodes have said, and returns when to look again.
func (h *Hold) Check(now Moment) Time {
	switch {
	case h.Phase == Trying:
		return h.collect(now)
	case h.Phase == Over:
	case h.Until.Mono <= now.Mono:
		h.End(Deadline, now)
	case h.Until.Wall <= now.Wall:
		h.End(Clock, now)
	default:
		return h.Until.Mono
	}
	return Never
}

// Hurry makes what is due next on each node due now: an extension, since somebody wants to know whether the hold is there, or
// its removal.
func (h *Hold) Hurry(now Moment) {
	h.hurried = now.Mono
	for i := range h.On {
		h.On[i].next = now.Mono
	}
}

// End ends the hold: from now on whatever stands on the nodes is removed. A holder that is told to stop keeps its place until
// [Hold.Hurry]. Only the first reason counts.
func (h *Hold) End(why Reason, now Moment) {
	if h.Phase == Over {
		return
	}
	if h.Phase == Held && now.Mono < h.Until.Mono {
		h.Until = now
	}
	h.Phase, h.Reason = Over, why
	for i := range h.On {
		r := &h.On[i]
		r.next, r.tries = now.Mono, 0
		if r.creating > 0 { // the release that counts follows that call; where it takes long, one is sent before
			r.next += h.Moment()
		}
		if why == Revoked || why == Overdue {
			r.next = Never
		}
	}
}

// deadline returns the moment until which a majority has the hold.
func (h *Hold) deadline() (Moment, bool) {
	if h.Nodes == 1 {
		return h.On[0].end, h.On[0].end.Mono != 0
	}
	mono, wall := make([]Time, 0, 8), make([]Time, 0, 8)
	for i := range h.On {
		if r := &h.On[i]; r.counts() {
			mono, wall = append(mono, r.end.Mono), append(wall, r.end.Wall)
		}
	}
	k := len(mono) - h.Quorum()
	if k < 0 {
		return Moment{}, false
	}
	slices.Sort(mono)
	slices.Sort(wall)
	return Moment{mono[k], wall[k]}, true
}
