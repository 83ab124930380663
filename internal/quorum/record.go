package quorum

// A Record is what a hold knows of one node. Only its methods change it, and each is an event: a call was sent, or has
// been answered. It has a part for each phase.
type Record struct {
	hold  *Hold
	next  Time // when to send something
	calls int  // acquire and extend, under way
	tries int  // failures in a row

	ballot // ballot.go
	term   // extend.go
	trace  // remove.go
}

// A Verb is what to send to a node.
type Verb int8

const (
	Nothing Verb = iota
	Acquire
	Extend
	Repair
	Release
)

// Vote returns what the node has last said.
func (r *Record) Vote() Vote { return r.vote }

// Stands reports whether the hold or its ticket may stand on the node.
func (r *Record) Stands() bool { return r.stands }

// Awaits reports whether the node has not answered yet.
func (r *Record) Awaits() bool { return r.calls > 0 }

// Tries returns how many calls to the node have failed in a row.
func (r *Record) Tries() int { return r.tries }

// Due returns what to send to the node next, and when.
func (r *Record) Due() (Verb, Time) {
	switch h := r.hold; h.Phase {
	case Trying:
		return r.ask()
	case Held:
		switch {
		case r.repair && r.creating == 0:
			return Repair, r.next
		case (r.vote == Refuses || r.vote == Silent) && !r.had && !h.late(r.next): // an attempt that did not win gives it back within moments
			if r.creating == 0 {
				return Acquire, r.next
			}
		case r.calls < 2:
			return Extend, r.next
		}
	case Over:
		if (r.stands || r.chased) && !r.removing {
			return Release, r.next
		}
	}
	return Nothing, Never
}

// Sent notes that a call to the node begins.
func (r *Record) Sent(v Verb, now Moment) {
	h := r.hold
	r.called = r.called && (v == Repair || v == Release)
	switch v {
	case Acquire, Repair:
		r.creating++
		r.stood, r.joins = r.stands, h.Waits || h.GoesFirst()
		r.stands, r.sent = true, now.Mono
		if v == Acquire {
			r.calls++
			r.asked = now.Mono
		} else {
			r.repair, r.next = false, now.Mono+h.Cadence/2
		}
	case Extend:
		r.calls++
		r.sent, r.writes = now.Mono, h.Token
		r.next = now.Mono + h.Window // a call without an answer does not block its node for longer
	case Release:
		r.removing, r.clean = true, r.creating == 0
	}
}
