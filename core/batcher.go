package core

import (
	"runtime"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/tuning"
)

// A batcher turns concurrent calls into pipelines (automatic pipelining). Each batch is sent by a
// goroutine of its own, called a sender. A lone call is sent at once. Calls that arrive while a sender
// is starting, or while the maximum number of batches is in flight, share the next batch.
//
// Under overload, calls simply wait in the queue, which is unbounded. Timeouts and lease validity count
// from when a batch is sent, so time spent queued in this process is never blamed on the server.
type batcher struct {
	node         *node
	pipelined    bool // if false, each batch is one call, and different calls may go to different shards
	maxBatchSize int
	maxInFlight  int

	mu             sync.Mutex
	queue          []*call
	inFlight       int  // batches being sent, including the one that a starting sender will take
	senderStarting bool // a sender will take the next batch from the queue, so no other is needed
	resends        int  // retransmissions that have not returned from the Redis client

	lastSequence   uint64    // the number of the last batch that was sent
	newestAnswered uint64    // the highest number of a batch that was answered
	lastAnswerAt   time.Time // when any batch was last answered
}

func newBatcher(n *node, pipelined bool) *batcher {
	b := &batcher{node: n, pipelined: pipelined}
	switch {
	case !pipelined:
		b.maxBatchSize, b.maxInFlight = 1, tuning.MaxSingleCallsInFlight
	case n.client.opts.MinReplicas > 0:
		b.maxBatchSize, b.maxInFlight = tuning.MaxReplicatedBatchSize, tuning.MaxReplicatedBatchesInFlight
	default:
		b.maxBatchSize, b.maxInFlight = tuning.MaxBatchSize, tuning.MaxBatchesInFlight
	}
	return b
}

func (b *batcher) add(c *call) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue = append(b.queue, c)
	b.startSenderLocked()
}

func (b *batcher) startSenderLocked() {
	if b.senderStarting || len(b.queue) == 0 || b.inFlight == b.maxInFlight {
		return
	}
	b.senderStarting = true
	b.inFlight++

	underLoad := b.inFlight > 1
	b.node.client.workers.Go(func() { b.sendNextBatch(underLoad) })
}

func (b *batcher) sendNextBatch(underLoad bool) {
	if underLoad && b.pipelined {
		// Let the callers that the previous batch woke up enqueue their next calls. Otherwise they
		// trickle in one by one, and throughput drops by 10 to 20%.
		runtime.Gosched()
	}

	b.mu.Lock()
	calls, canceled := b.takeCallsLocked()
	b.senderStarting = false
	var next *batch
	if len(calls) > 0 {
		next = b.newBatchLocked(calls)
	} else {
		b.inFlight--
	}
	b.startSenderLocked()
	b.mu.Unlock()

	for _, c := range canceled {
		c.done(result{err: errNotSent})
	}
	if next != nil {
		next.transmit(next.ctx)
	}
}

// takeCallsLocked removes one batch's worth of calls from the queue. The canceled calls that it comes across
// are removed too, and do not count toward the batch.
func (b *batcher) takeCallsLocked() (calls, canceled []*call) {
	calls = make([]*call, 0, min(len(b.queue), b.maxBatchSize))
	for len(b.queue) > 0 && len(calls) < b.maxBatchSize {
		c := b.queue[0]
		b.queue[0], b.queue = nil, b.queue[1:]
		if c.ctx.Err() == nil {
			calls = append(calls, c)
		} else {
			canceled = append(canceled, c)
		}
	}
	return calls, canceled
}
