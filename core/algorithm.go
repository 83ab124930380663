package core

import (
	"context"
	"time"
)

// An Algorithm decides what the replies of a lock's nodes add up to. It must be safe for concurrent use.
type Algorithm interface {
	// TryAcquire acquires the lock without waiting for other holders. If it fails, it has released
	// every [Acquisition] that it created. Its error is [ErrNotAcquired], ctx's error, or wraps the
	// [NodeError] of each node that kept it from succeeding.
	TryAcquire(ctx context.Context, r *Resource) (Acquired, error)

	// NewWaiter returns a waiter for the lock. It does not contact the nodes.
	NewWaiter(r *Resource) Waiter
}

// A Waiter waits for a lock in the nodes' queues. Its methods are called one at a time: Attempt, and then
// Await and Attempt in turns, until an attempt succeeds or Leave is called.
type Waiter interface {
	// Attempt asks for the lock, with the given number of consecutive fencing tokens. If the lock is
	// unavailable, it joins the queues. Errors are as for [Algorithm].TryAcquire.
	Attempt(ctx context.Context, tokens int) (Acquired, error)

	// Position returns the waiter's position in the queues after an attempt, or 0 if it has none.
	Position() int

	// Await blocks until another attempt may succeed or ctx ends, and reports whether a node woke it.
	Await(ctx context.Context) (notified bool)

	// Leave releases whatever the waiter has on the nodes.
	Leave()
}

// Acquired describes a lock that an [Algorithm] has acquired.
type Acquired struct {
	Grant       Grant
	Acquisition *Acquisition
	SentAt      Instant // the earliest SentAt of the replies that the grant rests on
	Token       int64   // the last of the fencing tokens that were issued, or 0
	Tokens      int     // how many consecutive tokens were issued
	Slot        int     // -1 if the kind has no slots
}

// A Grant extends and releases a lock that an [Algorithm] has acquired.
type Grant interface {
	// Extend passes req to [Acquisition.Extend], and returns the earliest SentAt of the replies that
	// make the extension succeed. Its error wraps [ErrLost] if the lock is gone for good.
	Extend(ctx context.Context, req ExtendRequest) (sentAt Instant, err error)

	// Release passes req to [Acquisition.Release] and returns without blocking. The function that it
	// returns waits for the outcome, which wraps [ErrLost] if the lock was already gone. If that
	// function returns its context's error, it can be called again to go on waiting.
	Release(req ReleaseRequest) (wait func(context.Context) error)
}

// Status is a node's verdict on a request. The values match those in lua/prelude.lua.
type Status int

const (
	Failed  Status = iota - 1 // the node did not reply, or replied with an error
	Refused                   // the acquisition does not hold the lock and is not queued
	OK                        // the acquisition holds the lock, or held it until this release
	Queued                    // the acquisition is waiting in the node's queue

	// revoked is reported to algorithms as Refused, once the lease has been ended.
	revoked
)

// A Reply is one node's response to a request of an [Acquisition].
type Reply struct {
	Node   int
	Status Status
	Err    *NodeError // set if Status is Failed
	SentAt Instant    // the node ran the request after this

	// Set if Acquire returned OK.
	Token int64 // the last of the tokens that the node issued
	Slot  int   // -1 if the kind has no slots

	// Set if Status is Queued.
	Ticket     int64         // determines the order of the queue
	Position   int           // 1 for the first waiter
	NextExpiry time.Duration // when a holder expires; negative if that is unknown
	wasQueued  bool          // the node already had the queue entry
}

// decode turns the result of a script into a reply.
func (n *node) decode(r result) Reply {
	failed := func(err error) Reply { return Reply{Node: n.index, Status: Failed, Err: n.wrap(err)} }
	if r.err != nil {
		return failed(r.err)
	}

	fields, count := integers(r.value)
	reply := Reply{Node: n.index, Status: Status(fields[0]), SentAt: r.sentAt, Slot: -1}
	switch {
	case count == 0, reply.Status < Refused, reply.Status > revoked:
		return failed(unexpectedReply(r.value))
	case reply.Status == OK && r.replicationErr != nil:
		return failed(r.replicationErr)
	case reply.Status == OK:
		reply.Token = fields[1]
		if count > 2 {
			reply.Slot = int(fields[2])
		}
	case reply.Status == Queued:
		reply.Ticket, reply.Position = fields[1], int(fields[2])
		reply.NextExpiry, reply.wasQueued = time.Duration(fields[3])*time.Millisecond, fields[4] == 1
	}
	return reply
}

// integers unpacks a reply that is an integer or a short array of integers. For any other reply, count
// is 0.
func integers(value any) (fields [5]int64, count int) {
	array, isArray := value.([]any)
	if !isArray {
		array = []any{value}
	}
	if len(array) > len(fields) {
		return fields, 0
	}
	for i, element := range array {
		var isInteger bool
		if fields[i], isInteger = element.(int64); !isInteger {
			return fields, 0
		}
	}
	return fields, len(array)
}

func unexpectedReply(value any) error {
	return invalidf("unexpected reply %#v; check the adapter with package conformance", value)
}
