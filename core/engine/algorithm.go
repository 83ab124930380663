package engine

import (
	"context"
	"time"
)

// An Algorithm decides from the nodes' replies whether a lock has been acquired. The [Grant] that it returns does
// the same for extensions and the release. An Algorithm must be safe for concurrent use.
type Algorithm interface {
	// TryAcquire acquires the lock without waiting for other holders. If it fails, it has released
	// every [Acquisition] that it created. Its error is a [Resource.Refusal], ctx's error, or wraps the
	// [core.NodeError] of each node that kept it from succeeding.
	TryAcquire(ctx context.Context, r *Resource) (Acquired, error)

	// NewWaiter returns a waiter for the lock. It does not contact the nodes. If ticket is not 0, the waiter
	// queues with it, to take over the position of an earlier waiter or to join the readers whose turn has come.
	NewWaiter(r *Resource, ticket int64) Waiter
}

// A Waiter waits for a lock in the nodes' queues. Its methods are called one at a time: Attempt, and then
// Await and Attempt in turns, until an attempt succeeds or the lock is no longer wanted. Leave is called last,
// unless a successful attempt has become a lease.
type Waiter interface {
	// Attempt asks for the lock, with the given number of consecutive fencing tokens. If the lock is
	// unavailable, it joins the queues. Errors are as for [Algorithm].TryAcquire.
	Attempt(ctx context.Context, tokens int) (Acquired, error)

	// Position returns the waiter's position in the queues after an attempt, or 0 if it has none.
	Position() int

	// Ticket returns the ticket with which the nodes have queued the latest attempt, or 0 if they have not.
	Ticket() int64

	// Await blocks until another attempt may succeed or ctx ends, and reports whether a node woke it. It
	// passes postponement to [Acquisition.Await].
	Await(ctx context.Context, postponement func() time.Duration) (notified bool)

	// Leave releases whatever the waiter has on the nodes. That includes the lock itself, if an attempt
	// succeeded just as the last caller gave up.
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

// A Grant extends, checks and releases a lock that an [Algorithm] has acquired.
type Grant interface {
	// Extend passes req to [Acquisition.Extend], and returns the earliest SentAt of the replies that
	// make the extension succeed. Its error wraps [core.ErrLost] if the lock is gone for good.
	Extend(ctx context.Context, req ExtendRequest) (sentAt Instant, err error)

	// Check calls [Acquisition.Check], and judges the replies as those to a release are judged.
	Check(ctx context.Context) error

	// Release passes req to [Acquisition.Release] and returns without blocking. The function that it
	// returns waits for the outcome, which wraps [core.ErrLost] if the lock was already gone. If that
	// function returns its context's error, it can be called again to go on waiting.
	Release(req ReleaseRequest) (wait func(context.Context) error)
}
