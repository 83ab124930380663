package core

import "time"

// An Instant is a point in time on both of the machine's clocks.
//
// Neither clock is enough to decide whether a lease is still valid. The monotonic clock stops while
// the machine is suspended, and the wall clock can be set back. A deadline has therefore passed as
// soon as either of them says so.
type Instant struct {
	monotonic time.Time
	wall      int64 // in Unix nanoseconds
}

// Before reports whether t is earlier than u.
func (t Instant) Before(u Instant) bool { return t.monotonic.Before(u.monotonic) }

func (t Instant) add(d time.Duration) Instant {
	return Instant{t.monotonic.Add(d), t.wall + int64(d)}
}

// until returns the time from t to deadline on the clock that leaves less of it.
func (t Instant) until(deadline Instant) time.Duration {
	return min(deadline.monotonic.Sub(t.monotonic), time.Duration(deadline.wall-t.wall))
}

// wallClockJumped reports whether the wall clock has advanced more than the monotonic clock between two
// instants. It ignores the small differences that come from reading the clocks one after the other.
func wallClockJumped(from, to Instant) bool {
	return time.Duration(to.wall-from.wall)-to.monotonic.Sub(from.monotonic) > time.Millisecond
}

// A wallClock is a [Scripter] that supplies the machine's wall clock. The simulation uses it to give
// each client a clock of its own.
type wallClock interface{ WallClock() time.Time }

func (c *Client) now() Instant {
	now := time.Now()
	if c.wallClock != nil {
		return Instant{now, c.wallClock.WallClock().UnixNano()}
	}
	return Instant{now, now.UnixNano()}
}
