package transport

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// A distant server answers batches of any size equally soon, so a smaller one shows a lower rate.
func TestSmallerBatchConfirmsTheRateOfALargerOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 150 * time.Millisecond
		b := newBatcher(&Node{group: &Group{opts: core.Options{Timeout: 3 * time.Second}}}, route{pipelined: true})
		rateAfter := func(calls int) float64 {
			time.Sleep(roundTrip)
			b.recordRateLocked(slices.Repeat([]*Call{{Keys: []string{"key"}}}, calls), roundTrip)
			return b.rateLocked()
		}

		rate := rateAfter(200)
		want.Equal(t, "the rate after a smaller batch", rateAfter(150), rate)
		want.Equal(t, "after another", rateAfter(150), rate)
		want.Equal(t, "a larger one raises it", rateAfter(250) > rate, true)
	})
}
