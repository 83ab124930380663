// Package bubble runs tests in virtual time, also under the race detector.
package bubble

import (
	"runtime"
	"testing"
	"testing/synctest"
)

// Test is [synctest.Test], but uses one processor under the race detector. That setting is global, so tests that use
// Test must not be parallel.
//
// In Go 1.26 the timers of a bubble share one context of the race detector, which can crash if two of them fire in
// parallel (https://go.dev/issue/78156). The detector also finds races on one processor.
func Test(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	if hasRaceDetector {
		procs := runtime.GOMAXPROCS(1)
		defer runtime.GOMAXPROCS(procs)
	}
	synctest.Test(t, test)
}
