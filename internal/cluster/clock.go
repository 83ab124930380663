package cluster

import (
	"time"

	"github.com/redlatch/redlatch/internal/quorum"
)

// A clock is the monotonic and the wall clock of this process.
type clock struct {
	epoch time.Time        // that the monotonic clock counts from
	wall  func() time.Time // a simulation's; nil: time.Now has it, too
}

// Now reads both clocks.
func (c *clock) Now() quorum.Moment {
	now := time.Now()
	wall := now
	if c.wall != nil {
		wall = c.wall()
	}
	return quorum.Moment{Mono: int64(now.Sub(c.epoch)), Wall: wall.UnixNano()}
}

// Mono reads the monotonic clock.
func (c *clock) Mono() quorum.Time { return int64(time.Since(c.epoch)) }

// Since returns how long ago a moment of the monotonic clock was.
func (c *clock) Since(t quorum.Time) time.Duration { return time.Since(c.epoch) - time.Duration(t) }

// At returns a moment of the monotonic clock as a time.
func (c *clock) At(t quorum.Time) time.Time { return c.epoch.Add(time.Duration(t)) }
