package backoff_test

import (
	"slices"
	"testing"
	"time"

	"github.com/redlatch/redlatch/internal/backoff"
)

func TestDelayDoublesWithinItsBoundsAndIsJittered(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		base    time.Duration
		attempt int
		mean    time.Duration
	}{
		{0, 0, 10 * ms},
		{0, 3, 80 * ms},
		{30 * ms, 1, 60 * ms},
		{0, 7, time.Second},
		{0, 1000, time.Second},
		{time.Hour, 0, time.Second},
	} {
		delays := make([]time.Duration, 1000)
		for i := range delays {
			delays[i] = backoff.Delay(tt.base, tt.attempt)
		}

		// The chance that 1,000 samples miss the lowest or the highest tenth of the range is below 1e-45.
		low, high, tenth := slices.Min(delays), slices.Max(delays), tt.mean/10
		staysInRange := low >= tt.mean/2 && high <= tt.mean*3/2
		reachesBothEnds := low < tt.mean/2+tenth && high > tt.mean*3/2-tenth
		if !staysInRange || !reachesBothEnds {
			t.Errorf("Delay(%v, %d) ranges from %v to %v, want %v plus or minus half",
				tt.base, tt.attempt, low, high, tt.mean)
		}
	}
}
