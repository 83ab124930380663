package quorum

// A term is the time for which a node is known to have the hold.
type term struct {
	end    Moment // the node has the hold until then; zero: it need not
	token  int64  // its counter is at least this
	writes int64  // the token that an extension takes there
	heard  Time   // the begin of the latest extension that was answered
	latest int64  // us of the node's clock: until then a repair may still arrive
	seen   Time   // when it was known to stand there for good
	taken  int    // times in a row that others had the place when a repair came
	had    bool   // it has had the hold
	anew   bool   // the hold has come there anew: it does not count until the others prove that they had it all the time
	repair bool   // put it back
}

// confirm notes that the node has the hold until then, and that token.
func (t *term) confirm(end Moment, token int64) {
	t.had, t.token = true, max(t.token, token)
	if end.Mono > t.end.Mono {
		t.end = end
	}
}

// deny notes that the node does not have the hold.
func (t *term) deny() { t.end, t.anew, t.seen = Moment{}, false, 0 }

// counts reports whether the node counts for the deadline.
func (t *term) counts() bool { return !t.anew && t.end.Mono != 0 }

// Latest returns until when a repair of the node may put the hold back, in us of the node's clock.
func (t *term) Latest() int64 { return t.latest }

// firstRetry is the time from the first failure of an extension to its first retry.
const firstRetry = Time(3e6)

// If others have the place of a hold on a node, it is put back there after about repairPause, and then after twice as long
// each time, up to maxRepairPause: the node keeps the place for longer once the others have gone. After soonRepairs the
// pause grows further, since what has the place ends only by its time.
const (
	repairPause    = Time(25e6)
	maxRepairPause = Time(60e6)
	soonRepairs    = 64
)

// Queued notes that an extension waits to be sent with others.
func (r *Record) Queued() { r.next = r.hold.Until.Mono }

// Extended takes the answer to an extension that began at t0, and says that the node had the hold. serverTime is the
// node's.
func (r *Record) Extended(t0, now Moment, serverTime int64) {
	h := r.hold
	r.calls--
	stale := t0.Mono < r.heard // it is not known which of the two the node served first
	if h.Phase == Over || stale {
		return
	}
	if h.Phase == Held && r.end.Mono == 0 && (r.had || h.late(now.Mono)) {
		r.anew, r.seen = true, 0
	}
	r.heard, r.tries = t0.Mono, 0
	r.vote, r.taken, r.repair = Grants, 0, false
	r.confirm(h.lasts(t0), r.writes)
	if h.Phase != Held {
		return
	}
	r.next = t0.Mono + h.Cadence
	if t0.Mono < h.hurried {
		r.next = now.Mono
	}
	if r.anew && r.seen == 0 && serverTime >= r.latest {
		r.seen = now.Mono
		for i := range h.On { // their next extensions prove it
			if o := &h.On[i]; o != r {
				o.next = now.Mono
			}
		}
	}
	h.recount(now)
}

// late reports whether a node that gets the hold then does so long after the others. Somebody else may have had the lock meanwhile.
func (h *Hold) late(t Time) bool { return t-h.held > h.Cadence/2 }

// Denied takes the answer to an extension that began at t0, and says that the node does not have the hold, or that an
// operator has taken it.
func (r *Record) Denied(t0, now Moment, serverTime int64, revoked bool) {
	h := r.hold
	r.calls--
	if h.Phase == Over {
		return
	}
	r.vote, r.heard = Refuses, max(r.heard, t0.Mono)
	if h.Phase == Held && !r.had && !h.late(now.Mono) && !revoked { // it has missed the question, and is asked again
		r.tries, r.next = 0, now.Mono
		return
	}
	r.deny()
	r.tries, r.next = 0, now.Mono
	if h.Phase == Trying {
		return
	}
	h.revoked = h.revoked || revoked
	if _, ok := h.deadline(); ok && !revoked {
		r.repair, r.latest = true, serverTime+h.Cadence/2000
	} else {
		r.next = t0.Mono + h.Cadence
	}
	h.recount(now)
}

// Unextended takes the failure of an extension.
func (r *Record) Unextended(now Moment) {
	h := r.hold
	r.calls--
	if h.Phase == Over {
		return
	}
	left := h.Until.Mono - now.Mono
	if h.Phase == Trying {
		left = h.Window
	}
	r.tries, r.next = r.tries+1, now.Mono+h.Around(max(min(firstRetry<<min(r.tries, 16), left/8), firstRetry))
}

// PutBack takes the answer to a repair at the node's time: done, or others have the place. It never proves that the hold has
// been there.
func (r *Record) PutBack(now Moment, done, failed bool, serverTime int64) {
	switch h := r.hold; {
	case r.returned(now), failed:
	case done:
		r.taken = 0
		r.next = now.Mono + h.Cadence/2 // when nothing is put back any more
	default:
		pause := min(repairPause<<min(r.taken, 8), maxRepairPause)
		if r.taken > soonRepairs {
			pause = min(pause<<min(r.taken-soonRepairs, 16), h.Cadence)
		}
		r.taken++
		r.repair, r.next = true, now.Mono+h.Around(pause)
		r.latest = serverTime + h.Cadence/2000
	}
}

// Confirms reports whether the node has extended the hold in a call that began since then, or has failed to.
func (r *Record) Confirms(since Time) (extended, failed bool) {
	extended = r.counts() && r.heard >= since
	return extended, !extended && r.tries > 0 && r.sent >= since && r.calls == 0
}

// proven reports whether a node counts on which the hold stands anew: a majority of the others has extended it in calls
// that began after it had been seen there. So a majority has had it all the time.
func (h *Hold) proven(r *Record) bool {
	others := 0
	for i := range h.On {
		if extended, _ := h.On[i].Confirms(r.seen); extended {
			others++
		}
	}
	return r.seen != 0 && others >= h.Quorum()
}

// recount computes the deadline from what is confirmed.
func (h *Hold) recount(now Moment) {
	if h.Until.Left(now) <= 0 { // a hold that has ended is not revived
		h.Check(now)
		return
	}
	for i := range h.On {
		if r := &h.On[i]; r.anew {
			r.anew = !h.proven(r)
		}
	}
	switch until, ok := h.deadline(); {
	case ok:
		h.Until = until
	case h.revoked:
		h.End(Revoked, now)
	default:
		h.End(Majority, now)
	}
}
