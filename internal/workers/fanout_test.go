//go:build go1.25

package workers_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/redlatch/redlatch/internal/workers"
)

// If the hint lasted for as long as the calls do, one hung node would delay the batches of all others.
func TestFanOutEndsItsHintWhileTheCallsAreStillRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started, finish, returned := make([]bool, 3), make(chan struct{}), false
		go func() {
			workers.FanOut(len(started), func(i int) {
				started[i] = true
				<-finish
			})
			returned = true
		}()

		synctest.Wait()
		if slices.Contains(started, false) || returned || workers.IsFanningOut() {
			t.Errorf("started = %v, returned = %v, IsFanningOut() = %v", started, returned, workers.IsFanningOut())
		}
		close(finish)
	})
}
