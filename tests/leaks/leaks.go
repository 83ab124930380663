// Package leaks fails a test binary that leaves goroutines behind.
package leaks

import (
	"fmt"
	"os"
	"time"

	"go.uber.org/goleak"
)

// timeout is how long goroutines have to exit. A go-redis client that could not connect checks only once a second
// whether it has been closed.
const timeout = 5 * time.Second

// Check takes the result of m.Run and returns the exit code for the process. If the tests have passed but
// goroutines are still running, it prints their stacks and returns 1.
//
//	func TestMain(m *testing.M) { os.Exit(leaks.Check(m.Run())) }
func Check(code int) int {
	if code != 0 {
		return code
	}

	// Tests that start containers leave idle HTTP connections to the container engine, which close later.
	ignored := []goleak.Option{
		goleak.IgnoreAnyFunction("net/http.(*persistConn).readLoop"),
		goleak.IgnoreAnyFunction("net/http.(*persistConn).writeLoop"),
	}

	// Find sleeps between its own retries, so this loop does not spin.
	err := goleak.Find(ignored...)
	for deadline := time.Now().Add(timeout); err != nil && time.Now().Before(deadline); {
		err = goleak.Find(ignored...)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}
