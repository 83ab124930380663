package quorum

// An attempt is what a hold keeps until it is held.
type attempt struct {
	Self     int64 // as whom a node names it to others that it refuses
	ToTheEnd bool  // its successor goes to the end of the lines

	began    Moment // before its first call
	part     Time   // since when it has some nodes, and no majority; 0: it has none
	yields   Time   // when it gives them back
	rounds   int    // how many before it have, in a row
	renewed  int    // how often grants were too old
	answered bool   // a majority has, once: nodes that fail from then on are ridden out
}

// Taken reports whether so many nodes refuse that the others make no difference.
func (h *Hold) Taken() bool { return h.Count(Refuses)+h.Count(Apart) > h.Spare() }

// Waited reports whether a waiter has waited for others: a majority has answered it, and does not fail now.
func (h *Hold) Waited() bool { return h.Waits && h.answered && h.Count(Fails) <= h.Spare() }

// GoesFirst reports whether the hold's place is before all who wait, on nodes that refuse it: it is held, or goes first of several
// that are tried.
func (h *Hold) GoesFirst() bool {
	return h.Phase == Held || !h.Waits && h.part != 0 && !h.outranked()
}

// collect decides about a hold that is not held yet, and returns when to look again.
func (h *Hold) collect(now Moment) Time {
	grants, refuses, fails, silent := h.Count(Grants), h.Count(Refuses)+h.Count(Apart), h.Count(Fails), h.Count(Silent)
	h.answered = h.answered || grants+refuses >= h.Quorum()
	patience := h.Window
	several := silent+fails == 0 && refuses >= h.Quorum() && h.GoesFirst() // share a majority, and will give it back
	if refuses > 0 && !h.Waits && !several {
		patience = min(patience, h.Soon()) // others have it, most likely
	}
	over := now.Mono - h.began.Mono - patience
	if grants == 0 {
		h.part = 0
	}
	if grants >= h.Quorum() {
		h.part = 0
		settled := h.settled()
		until, ok := h.deadline()
		switch {
		case !ok || until.Left(now) < h.Least:
			h.renew(now)
			return Never
		case !settled: // the token is written back while validity is left
			return until.Mono - h.Least + 1
		}
		h.hold(until, now)
		return until.Mono
	}
	h.Token = 0 // of a majority that it has no more: others may have had the lock since
	spare := h.Spare()
	split := !h.Waits && grants > 0 && refuses > 0 // others have tried at the same moment, and give their nodes back
	if split && h.part == 0 {
		h.part = now.Mono
	}
	answers := 2*h.part - h.began.Mono + h.Moment() // when the silent nodes have had twice the time that the others took
	contested := !h.Waits && refuses > spare || split && (silent == 0 || now.Mono >= answers)
	switch {
	case contested && grants+silent > 0 && over < 0 && !h.outranked():
		return h.began.Mono + patience
	case contested:
		h.End(Refused, now)
	case split:
		return answers
	case (!h.Waits || !h.answered) && (fails > spare || silent+fails > spare && over >= 0):
		h.End(Outage, now)
	case !h.Waits && (silent == 0 || over >= 0): // neither decides alone
		h.End(Outage, now)
	case h.Waits && grants > 0:
		return h.yield(now)
	case over < 0:
		return h.began.Mono + patience
	}
	return Never
}

// outranked reports whether another acquisition goes first, if several that do not wait have some nodes each. The highest number
// goes first, or whoever has a majority. Each sees the highest, so that one stays, and has the lock when the others have left.
func (h *Hold) outranked() bool {
	for i := range h.On {
		if r := &h.On[i]; r.vote == Refuses && (r.by > h.Self || h.heldBy(r.by)) {
			return true
		}
	}
	return false
}

// heldBy reports whether a majority refuses and names that holder.
func (h *Hold) heldBy(by int64) bool {
	same := 0
	for i := range h.On {
		if r := &h.On[i]; r.vote == Refuses && r.by == by {
			same++
		}
	}
	return same >= h.Quorum()
}

// hold makes it held.
func (h *Hold) hold(until, now Moment) {
	h.Phase, h.Until, h.part, h.held = Held, until, 0, now.Mono
	first := h.firstExtension(now)
	for i := range h.On {
		r := &h.On[i]
		switch {
		case r.vote == Refuses || r.vote == Fails: // it may be needed before that
			r.next = now.Mono + h.Moment()
		case r.vote != Silent || r.calls > 0: // else it lags, and has not been asked yet
			r.next = first
		}
	}
}

// renew asks a node again if its grant is too old by now, since the other grants came late. If that does not help, the way
// to the nodes is too long.
func (h *Hold) renew(now Moment) {
	if h.renewed++; !h.Waits || h.renewed > 3 {
		h.End(Late, now)
		return
	}
	h.Token = 0 // others may have had the lock since
	for i := range h.On {
		if r := &h.On[i]; r.vote == Grants && r.end.Left(now) < h.Least {
			r.vote, r.next = Silent, now.Mono
		}
	}
}

// settled makes the token the highest that the majority has answered, and reports whether a majority's counters have
// reached it. Two majorities share a node, and there the next holder's token is raised above this one.
func (h *Hold) settled() bool {
	if h.Token == 0 && !h.agreed() {
		return false
	}
	have, top := 0, h.Token
	for i := range h.On {
		if r := &h.On[i]; r.vote == Grants && h.Token == 0 {
			top = max(top, r.token)
		}
	}
	h.Token = top // and stays while there is a majority: a grant that comes later must not raise what is being written
	for i := range h.On {
		if r := &h.On[i]; r.vote == Grants && r.token >= h.Token {
			have++
		}
	}
	return have >= h.Quorum()
}

// day is how far a token may be ahead of a node's clock, in us.
const day = 24 * 3600 * int64(1e6)

// agreed reports whether the tokens that were granted can be compared. A node whose clock is more than a day ahead gives
// tokens that the others refuse to store, so it counts as failed where there is a majority without it, or may yet be.
func (h *Hold) agreed() bool {
	low, ahead := int64(Never), 0
	for i := range h.On {
		if r := &h.On[i]; r.vote == Grants {
			low = min(low, r.token)
		}
	}
	for i := range h.On {
		if r := &h.On[i]; r.vote == Grants && r.token-low > day {
			ahead++
		}
	}
	if ahead == 0 || ahead >= h.Quorum() {
		return true
	}
	if h.Count(Grants)-ahead < h.Quorum() {
		return h.Count(Silent) == 0
	}
	for i := range h.On {
		if r := &h.On[i]; r.vote == Grants && r.token-low > day {
			r.vote, r.next = Fails, Never
		}
	}
	return true
}

// maxRounds is how often a waiter gives nodes back and has its place in line before it loses that. If a holder may lack a node,
// that node is given back twice before it is left alone.
const maxRounds = 2

// yield ends a hold that has some nodes and gets no majority, so that the first in line has them.
func (h *Hold) yield(now Moment) Time {
	behind, held, first := false, false, Never // the earliest question that was granted
	for i := range h.On {
		if r := &h.On[i]; r.vote == Grants {
			first = min(first, r.asked)
		}
	}
	if h.part == 0 { // the other answers may take as long as this one
		h.part, h.yields = now.Mono, now.Mono+now.Mono-first+2*h.Moment()+h.Around(h.Moment()<<min(h.rounds, 4))
	}
	for i := range h.On {
		r := &h.On[i]
		behind = behind || r.vote == Refuses && r.calls == 0 && r.asked >= first && r.place > 0
		held = held || r.by != 0 && h.heldBy(r.by)
	}
	// After a clock was set the lines may disagree. Then chance decides which waiter yields first; and if that does not help, each
	// goes to the end of all lines, which agree on that. Beside a holder, a grant says nothing about the lines: that node lacks the hold.
	if behind && h.rounds == 0 || now.Mono >= h.yields {
		h.ToTheEnd = behind && !held && h.rounds >= maxRounds<<min(h.Spare(), 1)
		h.End(Yields, now)
		return Never
	}
	return h.yields
}

// Successor returns the acquisition that waits on in the places of this one, which yields. It has another id, and the release
// of this one tells each node.
func (h *Hold) Successor(now Moment) *Hold {
	n := New(h.Rules, true, now)
	n.answered, n.rounds = h.answered, h.rounds+1
	// If its nodes were just given back, nobody comes before it there. A holder has the others, and may want these back.
	again := h.rounds > 0 && h.part-h.began.Mono < 4*h.Moment()
	for i := range h.On {
		r := &n.On[i]
		switch r.vote = h.On[i].vote; {
		case r.vote == Grants && again:
			r.vote = Apart
		case r.vote == Grants: // it may be the first there again, and no message may say so
			r.vote, r.stands, r.place, r.next = Refuses, true, h.On[i].place, now.Mono+h.Moment()
		case r.vote == Refuses:
			r.stands, r.place, r.next = true, h.On[i].place, now.Mono+h.Sleep(h.On[i].place)
		}
	}
	apart := n.Count(Apart)
	for i := range n.On { // nobody can hold the lock without so many
		if r := &n.On[i]; apart > h.Spare() && r.vote == Apart {
			r.vote, r.next = Silent, now.Mono+h.Around(h.Moment())
		}
	}
	return n
}
