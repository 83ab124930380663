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
// goroutines are still running, it prints their stacks and returns 1. It ignores those that match one of ignored.
//
//	func TestMain(m *testing.M) { os.Exit(leaks.Check(m.Run())) }
func Check(code int, ignored ...goleak.Option) int {
	if code != 0 {
		return code
	}

	// Tests that start containers leave idle HTTP connections to the container engine, which close later.
	ignored = append(ignored,
		goleak.IgnoreAnyFunction("net/http.(*persistConn).readLoop"),
		goleak.IgnoreAnyFunction("net/http.(*persistConn).writeLoop"),
	)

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

// ReplacedConnections matches the goroutines of a connection of rueidis or valkey-go. On Sentinel and Cluster, these
// clients close their link to a server by themselves. A connection that they are dialing just then is never closed.
func ReplacedConnections() (ignored []goleak.Option) {
	for _, client := range []string{"github.com/redis/rueidis", "github.com/valkey-io/valkey-go"} {
		ignored = append(ignored,
			goleak.IgnoreAnyFunction(client+".(*pipe)._backgroundRead"),
			goleak.IgnoreAnyFunction(client+".(*pipe)._backgroundWrite"),
		)
	}
	return ignored
}
