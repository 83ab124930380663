// Package backoff computes the delays between retries.
package backoff

import (
	"context"
	"time"

	"github.com/redlatch/redlatch/internal/random"
	"github.com/redlatch/redlatch/internal/tuning"
)

// Delay returns the delay before retry number attempt, counting from 0. It starts at base, or at
// [tuning.MinBackoff] if that is longer, doubles up to [tuning.MaxBackoff], and is jittered.
func Delay(base time.Duration, attempt int) time.Duration {
	delay := max(base, tuning.MinBackoff)
	for ; attempt > 0 && delay < tuning.MaxBackoff; attempt-- {
		delay *= 2
	}
	return Jitter(min(delay, tuning.MaxBackoff))
}

// Jitter returns a random duration between d/2 and 3d/2.
func Jitter(d time.Duration) time.Duration { return random.Between(d/2, d+d/2) }

// Sleep waits for d to pass, and returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()

	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
