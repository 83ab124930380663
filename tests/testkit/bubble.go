package testkit

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/tests/sim"
)

// Bubble runs body in virtual time, with a simulated cluster. Afterwards, calls that are still in flight have a
// minute to end. A goroutine that is left after that fails the test.
func Bubble(t *testing.T, config sim.Config, body func(t *testing.T, c *sim.Cluster, stats *sim.Stats)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		stats := &sim.Stats{}
		c := sim.New(config, stats)
		defer time.Sleep(time.Minute)
		body(t, c, stats)
	})
}
