// Package minhold checks the minimum hold time of a scheduled job, for package schedule and for those of its callers
// that report a mistake before the first run.
package minhold

import (
	"fmt"
	"time"

	"github.com/redlatch/redlatch/core"
)

const (
	shortest = 500 * time.Millisecond // half of it must be enough to connect to a node and get a reply
	longest  = 365 * 24 * time.Hour   // the limit of Lease.HoldAtLeast
)

// Check returns an error that wraps [core.ErrInvalid] if minHold is out of range.
func Check(minHold time.Duration) error {
	if minHold < shortest || minHold > longest {
		return fmt.Errorf("%w: the minimum hold time is %v; it must be between %v and %v",
			core.ErrInvalid, minHold, shortest, longest)
	}
	return nil
}
