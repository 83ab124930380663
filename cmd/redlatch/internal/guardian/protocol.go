//go:build unix

package guardian

import (
	"encoding/gob"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The holder and the guardian exchange gob values over a socket pair. The holder sends a setup and then
// requests, and the guardian sends reports.

type setup struct {
	Config
	HolderPID int
	JobGroup  int // see jobControl
}

// A request has exactly one field set.
type request struct {
	Deadline *instant       // the lock's deadline has moved
	Start    *startRequest  // the lock has been acquired
	Signal   syscall.Signal // forward this signal to the command
	Stop     bool           // terminate the command
}

type startRequest struct {
	Env []string // added to the guardian's own environment
}

// A report has exactly one field set.
type report struct {
	StartedPID int
	Result     *Result // the last report
}

// receive returns a channel with the values that arrive. It is closed when the other process is gone.
func receive[T any](decoder *gob.Decoder) <-chan T {
	values := make(chan T)
	go func() {
		defer close(values)
		for {
			var value T
			if decoder.Decode(&value) != nil {
				return
			}
			values <- value
		}
	}()
	return values
}

// An instant is an absolute time, so it means the same however late it is delivered. It is stated on two
// clocks, because the monotonic clock stops while the machine is suspended and the wall clock may be set back.
type instant struct {
	Monotonic, Wall time.Duration
}

func (t instant) add(d time.Duration) instant { return instant{t.Monotonic + d, t.Wall + d} }

// remaining returns the time until t, by the clock that allows less.
func (t instant) remaining() time.Duration {
	now := readClocks()
	return min(t.Monotonic-now.Monotonic, t.Wall-now.Wall)
}

// readClocks asks the kernel for the monotonic time, since Go's own readings cannot be compared between
// processes.
func readClocks() instant {
	var monotonic unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &monotonic); err != nil {
		panic(err) // every supported system has this clock
	}
	return instant{time.Duration(monotonic.Nano()), time.Duration(time.Now().UnixNano())}
}
