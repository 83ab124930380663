package transport

import (
	"context"
	"slices"
	"time"

	"github.com/redlatch/redlatch/internal/tuning"
)

// This file decides when an unanswered batch is sent again. Its connection may have died silently, and so may every
// idle one in the client's pool. Or the server may only be slow, and then each copy costs it a connection.

// isOverdueLocked reports whether the batch seems lost, rather than queued inside the client behind
// earlier batches that are still being answered.
func (b *batch) isOverdueLocked() bool {
	q := b.batcher
	overtaken := q.newestAnswered > b.sequence
	return overtaken || time.Since(q.lastAnswerAt) >= q.node.health.retransmissionTimeout()
}

// A dialCount is a result of [core.DialCounter].Dials.
type dialCount struct {
	count   int64
	isKnown bool
}

// dials returns the client's count of dials, but only for a batch of checks. It calls the adapter, so no mutex may be
// held.
func (b *batch) dials() dialCount {
	if !b.batcher.sendsChecks {
		return dialCount{}
	}
	return b.batcher.node.dials(b.calls[0].Keys[0])
}

// isSlowedByDialLocked reports whether the latest copy has got past the idle connections, and deserves more time.
// Another copy would only dial too, and a slow server would get a burst of new connections from every process.
func (b *batch) isSlowedByDialLocked(dials dialCount) bool {
	hasDialed := dials.isKnown && b.dialsBefore.isKnown && dials.count > b.dialsBefore.count
	return hasDialed && time.Since(b.resentAt) < tuning.CheckRedialInterval
}

// retransmitLocked sends another copy of the batch. Unlike TCP it does not back off, because each copy
// may use up one more dead connection in the client's pool. The number of copies is bounded instead.
func (b *batch) retransmitLocked(dials dialCount) {
	q := b.batcher
	if !q.pipelined && !q.sendsChecks {
		b.makeRoomLocked() // one shard may have hung, and calls to the others must not wait for it
	}
	if q.resends >= b.maxResends() {
		return
	}
	q.resends++
	b.transmits++
	b.resentAt, b.dialsBefore = time.Now(), dials

	ctx, cancel := context.WithTimeout(b.ctx, q.node.group.opts.Timeout)
	go func() {
		defer cancel()
		b.transmit(ctx)

		q.mu.Lock()
		defer q.mu.Unlock()
		q.resends--
	}()
}

// maxResends returns how many copies the batcher may have in flight before this batch has to wait for its turn.
//
// A pool full of dead connections calls for many copies. A server that has paused writes calls for none, since each
// takes a connection from the application. The two look the same, so the pool is spared until a call is urgent.
// Checks cannot wait for that, because a grace period may have begun.
func (b *batch) maxResends() int {
	switch {
	case b.batcher.sendsChecks && len(b.calls) > tuning.MaxChecksPerInterval:
		return 0 // copies of so many would congest a slow link
	case b.batcher.sendsChecks:
		return tuning.MaxCheckResendsInFlight
	case slices.ContainsFunc(b.calls, func(c *Call) bool { return c.IsUrgent != nil && c.IsUrgent() }):
		return tuning.MaxUrgentResendsInFlight
	default:
		return tuning.MaxResendsInFlight
	}
}
