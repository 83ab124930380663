//go:build unix

package guardian

import (
	"fmt"
	"os"
	"time"
)

// A logger writes to standard error without ever blocking its caller. The guardian shares that file with the
// command, and must meet its deadline even if the file is a full pipe or a paused terminal.
type logger struct {
	lock    string
	lines   chan string
	flushed chan struct{}
}

func newLogger(lock string) *logger {
	const capacity = 16 // more than a guardian ever logs
	l := &logger{lock, make(chan string, capacity), make(chan struct{})}
	go func() {
		defer close(l.flushed)
		for line := range l.lines {
			fmt.Fprintln(os.Stderr, line)
		}
	}()
	return l
}

func (l *logger) printf(format string, args ...any) {
	select {
	case l.lines <- fmt.Sprintf("redlatch: lock %q: %s", l.lock, fmt.Sprintf(format, args...)):
	default:
	}
}

// close waits for the pending messages, but only briefly, because the lock is released after it returns.
func (l *logger) close() {
	close(l.lines)
	select {
	case <-l.flushed:
	case <-time.After(2 * time.Second):
	}
}
