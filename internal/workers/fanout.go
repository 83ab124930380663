package workers

import (
	"sync"
	"sync/atomic"
)

// starting counts the goroutines of FanOut that have not begun to run. Like the Go scheduler's queues, which it
// describes, it belongs to the whole process.
var starting atomic.Int64

// FanOut calls f(0) to f(n-1), each on a new goroutine, and waits for them. It is for calls to the nodes that should
// share a pipeline; see [IsFanningOut].
func FanOut(n int, f func(i int)) {
	var wg sync.WaitGroup
	wg.Add(n)
	starting.Add(int64(n))
	for i := range n {
		go func() {
			defer wg.Done()
			starting.Add(-1)
			f(i)
		}()
	}
	wg.Wait()
}

// IsFanningOut reports whether some goroutines of [FanOut] have yet to run, so that more calls are about to be made.
// It is only a hint: those calls may be for other nodes.
func IsFanningOut() bool { return starting.Load() > 0 }
