package transport

import (
	"context"
	"time"

	"github.com/redlatch/redlatch/internal/tuning"
)

// A pause is a period in which this process did not run: it was stopped, starved of CPU, or on a suspended machine.
// A wall clock that is set forward looks the same.
//
// A reply may have been waiting all through a pause, so that time is not held against the node. A batch notices
// a pause by its timer, which is then late.
type pause struct {
	end    time.Time
	length time.Duration // an upper bound, since the pause began at some point after a timer was set
}

// PausedSince returns an upper bound on the length of this process's latest pause, if that ended after t, and 0
// otherwise. It knows only of pauses during which a call was in flight.
func (g *Group) PausedSince(t Instant) time.Duration {
	if p := g.lastPause.Load(); p != nil && p.end.After(t.Monotonic) {
		return p.length
	}
	return 0
}

// detectPauseLocked records a pause if the batch's timer should have fired some time ago.
func (b *batch) detectPauseLocked() {
	group := b.batcher.node.group
	now := group.Now()
	timerLateBy := -now.Until(b.timerDueAt)
	if b.completed || timerLateBy < tuning.SchedulingAllowance {
		return
	}

	group.lastPause.Store(&pause{end: now.Monotonic, length: -now.Until(b.timerSetAt)})
	b.paused += now.Monotonic.Sub(b.timerSetAt.Monotonic) // the deadline follows only this clock
	b.timerSetAt, b.timerDueAt = now, now
}

// retryAfterPauseLocked resends a batch that is about to fail after a pause, with as much time as it has lost, up to
// Options.Timeout. It reports whether it did. It does so only once, so that calls still time out in a process that
// is always starved.
func (b *batch) retryAfterPauseLocked() bool {
	if b.paused == 0 || b.retriedAfterPause || b.batcher.sendsChecks {
		return false
	}
	b.retriedAfterPause = true

	if deadline := time.Now().Add(min(b.paused, b.batcher.node.group.opts.Timeout)); deadline.After(b.deadline) {
		b.deadline = deadline
	}
	b.setTimerLocked()

	// A client that honors the old deadline drops the replies that were waiting, so a new copy is needed.
	ctx, cancel := context.WithDeadline(context.Background(), b.deadline)
	cancelEarlierCopies := b.cancel
	b.ctx = ctx
	b.cancel = func() {
		cancelEarlierCopies()
		cancel()
	}
	b.transmits++
	go b.transmit(ctx)
	return true
}
