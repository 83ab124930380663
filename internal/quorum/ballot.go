package quorum

// A Vote is what a node has last said to an acquisition.
type Vote int8

const (
	Silent  Vote = iota // nothing so far
	Grants              // the hold stands there
	Refuses             // others have the place, or come first
	Apart               // it was given back there, and is not asked for until another node grants
	Fails               // the node could not be asked
)

// A ballot is the question to a node whether it grants the lock, and its answer.
type ballot struct {
	vote   Vote
	called bool  // the ticket was since the node was last asked, there or elsewhere
	asked  Time  // when that was
	place  int   // in its line, when it last refused
	by     int64 // the holder there at that time
}

// ask is Due for a hold that is not held yet.
func (r *Record) ask() (Verb, Time) {
	switch h := r.hold; {
	case r.calls > 0:
	case r.vote == Grants:
		if r.token < h.Token { // the token is written back
			return Extend, r.next
		}
	case r.vote == Apart:
		if h.part != 0 {
			return Acquire, 0
		}
	case r.vote == Silent:
		return Acquire, r.next
	case h.part != 0 && !h.Waits:
		return Acquire, max(h.part, r.asked) + h.Moment()/4
	case !h.Waits:
	case h.part != 0: // others wait for the nodes that it has, and a call may have been lost
		return Acquire, min(r.next, max(h.part, r.asked)+h.Moment())
	default:
		return Acquire, r.next
	}
	return Nothing, Never
}

// Lags notes that the node cannot keep up. It is asked only if the attempt or the hold lasts for a while.
func (r *Record) Lags() { r.next += r.hold.Soon() }

// Granted takes the grant of a call that began at t0.
func (r *Record) Granted(t0, now Moment, token int64) {
	h := r.hold
	r.calls--
	if r.returned(now) { // what the nodes have said is settled
		return
	}
	r.vote, r.tries = Grants, 0
	if h.Phase == Held && (h.late(now.Mono) || t0.Mono < r.heard) {
		return // the next extension will show it
	}
	r.confirm(h.lasts(t0), token)
	if h.Phase == Held {
		h.recount(now)
	} else {
		r.next = now.Mono // the token may have to be written back
	}
}

// Given takes a grant that the only node has sent by itself. The node heard of the hold by its first call, so the grant counts from
// before that one. Given reports whether that leaves enough validity, and no other answer is to come; else the node has to be asked.
func (r *Record) Given(now Moment, token int64) bool {
	h := r.hold
	if h.Phase != Trying || r.calls > 0 || h.lasts(h.began).Left(now) < h.Least {
		return false
	}
	r.vote, r.tries = Grants, 0
	r.confirm(h.lasts(h.began), token)
	return true
}

// A place that is kept for less than brief was most likely given to a waiter that has not come for it yet.
const brief = Time(300e6)

// Refused takes a refusal. by tells the holder from others. left is how long it takes until the lock may be free there, negative:
// not known.
func (r *Record) Refused(now Moment, place int, by int64, left Time) {
	h := r.hold
	r.calls--
	r.stands = r.stands && (r.joins || r.stood)
	if r.returned(now) {
		return
	}
	r.vote, r.place, r.by, r.tries = Refuses, place, by, 0
	if h.Phase == Held {
		r.deny()
		r.next = now.Mono + h.Around(min(2*(now.Mono-h.held)+h.Moment(), maxRepairPause))
		return
	}
	r.next = now.Mono + h.Sleep(place)
	free := now.Mono + left + 1e6
	switch {
	case left < 0:
	case left < brief: // that waiter may be dead, and the other nodes wait for it, too
		r.next = free // not before: the node would say that somebody looks already
		for i := range h.On {
			if o := &h.On[i]; o.vote == Refuses {
				o.next = min(o.next, free)
			}
		}
	default:
		r.next = min(r.next, free)
	}
	if r.called {
		r.next = now.Mono
	}
}

// Vain takes the answer to plain commands that did not find the lock free. They may have left something. Unless others have granted
// enough by now, the attempt ends: its id may stand ahead of waiters.
func (r *Record) Vain(now Moment) {
	r.joins = true // so it is taken to stand there
	if r.hold.Phase == Trying {
		r.hold.End(Vain, now)
	}
	r.Refused(now, -1, 0, -1)
}

// Failed takes the failure of an acquire call: it was sent to the node or not, and the node has served it or not, as a
// server does from which the lock is just being moved. Then no outage ends the call.
func (r *Record) Failed(now Moment, sent, served bool) {
	h := r.hold
	h.answered = h.answered || served
	r.calls--
	r.stands = r.stands && (sent || r.stood)
	if !r.returned(now) {
		r.vote, r.tries, r.next = Fails, r.tries+1, now.Mono+h.Around(min(h.Moment()<<min(r.tries, 8), maxBackoff))
	}
}

// Place returns the place in line, as the first node says that refuses; -1: none does.
func (h *Hold) Place() int {
	for i := range h.On {
		if h.On[i].vote == Refuses {
			return h.On[i].place
		}
	}
	return -1
}

// Called notes that the ticket was called: a node keeps the place for the hold, for its claim time, and others may.
func (h *Hold) Called(now Moment) {
	for i := range h.On {
		if r := &h.On[i]; r.vote != Grants && r.vote != Apart {
			r.called, r.next = true, now.Mono
		}
	}
}
