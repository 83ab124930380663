// Package leaktest fails a test binary that leaves goroutines behind.
package leaktest

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
)

// timeout is how long goroutines have to exit. It is longer than the timeouts of the Redis clients, which
// end the calls that a test has abandoned.
const timeout = 10 * time.Second

// Check takes the exit code of the tests and returns the one for the process. If the tests have passed but
// goroutines are still running, it prints their stacks and returns 1. It ignores those whose stacks contain one of the
// given functions.
//
//	func TestMain(m *testing.M) { os.Exit(leaktest.Check(m.Run())) }
func Check(code int, ignored ...string) int { return check(code, timeout, os.Stderr, ignored...) }

func check(code int, timeout time.Duration, out io.Writer, ignored ...string) int {
	if code != 0 {
		return code
	}

	deadline := time.Now().Add(timeout)
	for {
		stacks := otherGoroutines(ignored)
		if len(stacks) == 0 {
			return 0
		}
		if time.Now().After(deadline) {
			fmt.Fprintf(out, "leaktest: %d goroutines are still running %v after the tests:\n%s\n",
				len(stacks), timeout, strings.Join(stacks, "\n\n"))
			return 1
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// otherGoroutines returns the stacks of all goroutines except the caller's, the ignored ones, and those of package
// os/signal, which never exit.
func otherGoroutines(ignored []string) (stacks []string) {
	ignored = append([]string{"os/signal.signal_recv", "runtime.ensureSigM"}, ignored...)

	buf := make([]byte, 1<<20)
	n := runtime.Stack(buf, true)
	for n == len(buf) {
		buf = make([]byte, 2*len(buf))
		n = runtime.Stack(buf, true)
	}

	all := strings.Split(strings.TrimSpace(string(buf[:n])), "\n\n")
	for _, stack := range all[1:] { // the caller's is first
		if !slices.ContainsFunc(ignored, func(function string) bool { return strings.Contains(stack, function) }) {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}
