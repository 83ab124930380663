package quorum

// A trace is what the hold may have left on a node, and how far its removal has come.
type trace struct {
	creating int  // calls under way that may let the hold or its ticket stand there
	sent     Time // when a call was last sent that may create or prolong the hold
	strayed  Time // when a call was given up that may still arrive; 0: none was
	stands   bool // the hold or its ticket may
	stood    bool // they might before the present acquire call
	joins    bool // that call takes a ticket along
	removing bool // a release is under way
	clean    bool // no call was, that may put the hold there, since it was sent
	chased   bool // the hold is removed once more, in case a stray call has arrived
}

// The pauses between two releases that fail double from firstBackoff to maxBackoff.
const (
	firstBackoff = Time(10e6)
	maxBackoff   = Time(1e9)
)

// firstChase is longer than a packet takes that was lost once. A call that was given up may put the hold back when it has
// been removed, for an owner that is gone: so it is removed again, after growing pauses, until its time would have ended it.
const firstChase = Time(250e6)

// Strayed notes that a call for the hold was given up without an answer. It may still arrive, whatever later calls are told.
func (t *trace) Strayed(now Moment) { t.strayed, t.chased = now.Mono, true }

// Abandon leaves what stands on the node to its time.
func (t *trace) Abandon() { t.stands, t.chased, t.removing = false, false, false }

// returned counts a call out that may have put the hold on the node, and reports whether the hold is over. Then the node is told
// again to remove it.
func (r *Record) returned(now Moment) (over bool) {
	r.creating--
	if r.hold.Phase != Over {
		return false
	}
	r.clean = false
	if r.creating == 0 {
		r.next = now.Mono
	}
	return true
}

// Removed takes the answer to a release, which counts if no call was under way that may create the hold since it was
// sent.
func (r *Record) Removed(now Moment) {
	r.removing = false
	if r.clean {
		r.tries = 0
		since := now.Mono - r.strayed
		r.stands, r.chased = false, r.strayed != 0 && since < r.hold.Expiry
		r.next = now.Mono + max(since, firstChase)
	} else if r.creating > 0 {
		r.next = Never // until that call returns
	}
}

// NotRemoved takes the failure of a release, which is sent again until the hold must have ended by its time.
func (r *Record) NotRemoved(now Moment) {
	r.removing = false
	if now.Mono-r.sent >= r.hold.Expiry && r.creating == 0 {
		r.Abandon()
	} else {
		r.tries, r.next = r.tries+1, now.Mono+r.hold.Around(min(firstBackoff<<min(r.tries, 8), maxBackoff))
	}
}
