package sim

import (
	"sync"
	"time"
)

// A Clock is the wall clock of one machine. It is derived from the virtual time, and safe for concurrent use.
type Clock struct {
	mu      sync.Mutex
	reading time.Time // what the clock showed at readAt
	readAt  time.Time
	rate    float64
}

// NewClock returns a clock that is ahead of the virtual time by offset, and advances by rate seconds per second.
func NewClock(offset time.Duration, rate float64) *Clock {
	now := time.Now()
	return &Clock{reading: now.Add(offset).Round(0), readAt: now, rate: rate}
}

// Now returns the time that the clock shows.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nowLocked()
}

func (c *Clock) nowLocked() time.Time {
	elapsed := time.Since(c.readAt)
	return c.reading.Add(elapsed + time.Duration(float64(elapsed)*(c.rate-1)))
}

// Step sets the clock forward by d, or back if d is negative.
func (c *Clock) Step(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reading = c.reading.Add(d)
}

// SetRate changes how fast the clock runs from now on. A rate of 0 stops it.
func (c *Clock) SetRate(rate float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reading, c.readAt, c.rate = c.nowLocked(), time.Now(), rate
}
