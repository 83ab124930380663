package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/tuning"
)

// errNotSent is the result of a call that was canceled while it was queued.
var errNotSent = errors.New("the call was canceled before it was sent")

// A batch is a group of calls that have been sent together. This file holds the library's one rule
// for retrying them: a batch is sent again if its connection breaks, or if it stays unanswered for a
// retransmission timeout. The client then uses another connection, and the first answer wins.
//
// A batch completes by its deadline even if the client ignores the context, as go-redis does by
// default. The goroutines that are still inside the client end when the client's own timeouts do.
type batch struct {
	batcher  *batcher
	calls    []*call
	sequence uint64
	sentAt   time.Time
	deadline time.Time

	ctx    context.Context // passed to the client; carries no caller's values
	cancel context.CancelFunc

	// The remaining fields are guarded by batcher.mu.
	timer       *time.Timer // runs checkProgress
	isCounted   bool        // the batch counts toward batcher.inFlight
	transmits   int         // calls of transmit that have not finished
	unanswered  int         // copies that may have reached the server, but were not answered
	lastFailure error       // of a copy that failed
	completed   bool
}

func (b *batcher) newBatchLocked(calls []*call) *batch {
	b.lastSequence++
	next := &batch{
		batcher:   b,
		calls:     calls,
		sequence:  b.lastSequence,
		sentAt:    time.Now(),
		isCounted: true,
		transmits: 1,
	}

	defaultDeadline := next.sentAt.Add(b.node.client.opts.Timeout)
	for _, c := range calls {
		if deadline := cmp.Or(c.deadline, defaultDeadline); deadline.After(next.deadline) {
			next.deadline = deadline
		}
	}
	next.ctx, next.cancel = context.WithDeadline(context.Background(), next.deadline)
	next.timer = time.AfterFunc(next.timeToNextCheck(), next.checkProgress)
	return next
}

func (b *batch) timeToNextCheck() time.Duration {
	return min(b.batcher.node.health.retransmissionTimeout(), time.Until(b.deadline))
}

// transmit sends the batch, on as many connections as turn out to be broken.
func (b *batch) transmit(ctx context.Context) {
	node := b.batcher.node
	for attempt := 1; ; attempt++ {
		sentAt := node.client.now()
		node.health.recordSend(sentAt.monotonic)
		resp, err := node.execute(ctx, b.calls, b.batcher.pipelined)
		if err == nil {
			node.health.recordResponse(resp, time.Since(sentAt.monotonic))
			b.answered(resp, sentAt)
			return
		}

		b.recordFailedCopy(err)
		if !failure.BrokenConnection(err) || attempt == tuning.MaxBrokenConnections || hasEnded(ctx) {
			b.transmitFailed(err)
			return
		}
	}
}

// hasEnded is like ctx.Err() != nil, but does not wait for the context's timer. A client that puts the deadline
// on its socket may time out just before that fires.
func hasEnded(ctx context.Context) bool {
	deadline, _ := ctx.Deadline()
	return ctx.Err() != nil || !time.Now().Before(deadline)
}

// answered completes the calls with the server's replies, unless another copy was faster.
func (b *batch) answered(resp response, sentAt Instant) {
	q := b.batcher
	q.mu.Lock()
	q.lastAnswerAt = time.Now()
	q.newestAnswered = max(q.newestAnswered, b.sequence)
	b.transmits--
	otherCopies := b.transmits+b.unanswered > 0
	first := b.completeLocked()
	q.mu.Unlock()
	if !first {
		return
	}

	for i, c := range b.calls {
		r := result{sentAt: sentAt, mayHaveRun: true, strayCopy: otherCopies}
		if c.replicate {
			r.replicationErr = resp.replicationErr
		}
		if err, isError := resp.replies[i].(error); isError {
			r.err = explain(err, c)
			r.mayHaveRun = otherCopies || !failure.Rejected(err)
		} else {
			r.value = resp.replies[i]
		}
		c.done(r)
	}
}

func (b *batch) recordFailedCopy(err error) {
	q := b.batcher
	q.mu.Lock()
	defer q.mu.Unlock()
	if b.lastFailure == nil || !wrapsContextError(err) { // a timeout must not hide a more telling error
		b.lastFailure = err
	}
	if !failure.Rejected(err) && !errors.Is(err, ErrPoolExhausted) && !isUnrecoverable(err) {
		b.unanswered++
	}
}

// transmitFailed fails the batch, unless there is still hope for it: another copy is in flight, or
// the client may have a free connection by the next retransmission.
func (b *batch) transmitFailed(err error) {
	q := b.batcher
	q.mu.Lock()
	b.transmits--
	keepWaiting := b.transmits > 0 || errors.Is(err, ErrPoolExhausted)
	q.mu.Unlock()

	if !keepWaiting {
		b.fail()
	}
}

// checkProgress runs once per retransmission timeout, and at the deadline.
func (b *batch) checkProgress() {
	if !time.Now().Before(b.deadline) {
		b.fail()
		return
	}

	q, node := b.batcher, b.batcher.node
	q.mu.Lock()
	overdue := !b.completed && b.isOverdueLocked()
	if overdue {
		b.retransmitLocked()
	}
	if !b.completed {
		b.timer.Reset(b.timeToNextCheck())
	}
	q.mu.Unlock()

	if overdue {
		node.refresh()
	}
	if waited := time.Since(b.sentAt); overdue && waited >= node.client.opts.Timeout {
		// An extension goes on waiting, but operators should know.
		node.health.recordNoResponse(timeoutError(waited), b.sentAt)
	}
}

// isOverdueLocked reports whether the batch seems lost, rather than queued inside the client behind
// earlier batches that are still being answered.
func (b *batch) isOverdueLocked() bool {
	q := b.batcher
	overtaken := q.newestAnswered > b.sequence
	return overtaken || time.Since(q.lastAnswerAt) >= q.node.health.retransmissionTimeout()
}

// retransmitLocked sends another copy of the batch. Unlike TCP it does not back off, because each copy
// may use up one more dead connection in the client's pool. The number of copies is bounded instead.
func (b *batch) retransmitLocked() {
	q := b.batcher
	if !q.pipelined {
		b.makeRoomLocked() // one shard may have hung, and calls to the others must not wait for it
	}
	if q.resends == tuning.MaxResendsInFlight {
		return
	}
	q.resends++
	b.transmits++

	go func() {
		ctx, cancel := context.WithTimeout(b.ctx, q.node.client.opts.Timeout)
		defer cancel()
		b.transmit(ctx)

		q.mu.Lock()
		defer q.mu.Unlock()
		q.resends--
	}()
}

// fail completes the calls with an error. If the server has been silent for a while, the calls that
// are queued behind them fail too, instead of timing out one batch after another.
func (b *batch) fail() {
	q, node := b.batcher, b.batcher.node
	waited := time.Since(b.sentAt)

	q.mu.Lock()
	if b.completed {
		q.mu.Unlock()
		return
	}
	var unsent []*call
	serverIsSilent := q.lastAnswerAt.Before(b.sentAt) && waited >= tuning.MinRetransmissionTimeout
	if serverIsSilent && q.inFlight == q.maxInFlight {
		unsent, q.queue = q.queue, nil
	}
	mayHaveRun := b.transmits+b.unanswered > 0
	err := b.errorLocked(waited)
	b.completeLocked()
	q.mu.Unlock()

	// The last retry of an extension has only what is left of the lease. Its timeout says nothing about
	// the node, and must not hide why the earlier tries failed.
	hadTimeToReply := waited >= min(node.health.retransmissionTimeout(), node.client.opts.Timeout)
	if hadTimeToReply || !errors.Is(err, ErrTimeout) {
		node.health.recordNoResponse(err, b.sentAt)
	}
	node.refresh()
	for _, c := range b.calls {
		c.done(result{err: err, mayHaveRun: mayHaveRun, strayCopy: mayHaveRun})
	}
	for _, c := range unsent {
		c.done(result{err: err})
	}
}

// errorLocked returns the reason that the batch failed. It never wraps a context's error, which users
// would mistake for that of their own context.
func (b *batch) errorLocked(waited time.Duration) error {
	err := b.lastFailure
	timedOut := !time.Now().Before(b.deadline)
	switch {
	case err == nil, timedOut && wrapsContextError(err):
		return timeoutError(waited)
	case timedOut:
		return fmt.Errorf("%w: %w", timeoutError(waited), err)
	case wrapsContextError(err):
		return fmt.Errorf("%w: %s", ErrTimeout, err.Error())
	default:
		return err
	}
}

func wrapsContextError(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// completeLocked marks the batch as completed, and reports whether it was not already.
func (b *batch) completeLocked() bool {
	if b.completed {
		return false
	}
	b.completed = true
	b.timer.Stop()
	b.cancel()
	b.makeRoomLocked()
	return true
}

// makeRoomLocked stops counting the batch as in flight, so that another can be sent.
func (b *batch) makeRoomLocked() {
	if b.isCounted {
		b.isCounted = false
		b.batcher.inFlight--
		b.batcher.startSenderLocked()
	}
}
