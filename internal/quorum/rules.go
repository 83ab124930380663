package quorum

// A Time is a moment or a span, in ns. The zero value is no moment.
type Time = int64

// Never is later than any moment.
const Never = Time(1) << 62

// A Moment is read on two clocks: the monotonic one stands still while a machine is suspended, the wall clock may be
// set. A deadline has passed when either says so. The zero value is no moment.
type Moment struct{ Mono, Wall Time }

// Add returns the moment that is d later.
func (m Moment) Add(d Time) Moment { return Moment{m.Mono + d, m.Wall + d} }

// Left returns how long it is from now to m, on the clock that says less.
func (m Moment) Left(now Moment) Time { return min(m.Mono-now.Mono, m.Wall-now.Wall) }

// Rules are what holds are decided by.
type Rules struct {
	Nodes   int
	Expiry  Time                 // after which a node ends what nobody extends
	Drift   Time                 // of clocks, within an Expiry
	Least   Time                 // the validity that a lease begins with
	Cadence Time                 // from one extension to the next
	Window  Time                 // that a node has to answer
	Moment  func() Time          // in which what is on its way arrives
	Soon    func() Time          // in which each node has answered, unless it is very busy
	Sleep   func(place int) Time // of a waiter, from one question to a node to the next
	Around  func(Time) Time      // from half of that time to one and a half of it, by chance
}

// Quorum returns how many nodes are a majority.
func (r *Rules) Quorum() int { return r.Nodes/2 + 1 }

// Spare returns how many nodes a majority can do without.
func (r *Rules) Spare() int { return r.Nodes - r.Quorum() }

// lasts returns until when a node has a hold at least, if it got or extended it in a call that began at t0.
func (r *Rules) lasts(t0 Moment) Moment { return t0.Add(r.Expiry - r.Drift) }

// firstExtension returns when a hold that begins now is extended. Leases taken together are not extended together.
func (r *Rules) firstExtension(now Moment) Time { return now.Mono + r.Cadence - r.Around(r.Cadence/8) }
