package observe

import (
	"context"
	"time"
)

// An Event is something that happened to a call, a lease or a node. Each [Kind] lists the fields that
// it sets. Later versions may add kinds and fields, so an observer should ignore unknown kinds.
type Event struct {
	Kind Kind
	Time time.Time

	// Context has the values of the context that was passed to Lock, for tracing. It is never
	// canceled. It is nil if the event does not belong to a particular call.
	Context context.Context

	Lock   string // the lock's name
	Type   string // the lock's type: "mutex", "rw", "semaphore" or "owned lock"
	Shared bool   // whether this is the read side of an "rw" lock
	Fixed  bool   // whether the lock has a fixed TTL, and so may be left to expire
	ID     string // the ID under which the nodes store the lease
	Token  int64  // the lease's fencing token, or 0 if it has none

	Node int    // the node's index in the order passed to the constructor, or -1
	Addr string // the node's address, if known

	Operation Operation // what an [OwnedCall] did
	Owner     string    // for whom

	Err    error
	Reason Reason
	Count  int // how many events were [Dropped], or how many locks an [OwnedCall] was for

	Took     time.Duration // how long the call took, the lease was held or the node was down
	Waited   time.Duration // the time since the call's [Waiting] event, or 0 if there was none
	Validity time.Duration // how long the lease remains valid without another extension
	Length   time.Duration // how long a [GracePeriod] lasts
	Position int           // the position in the lock's queue, starting at 1
}

// A Kind says what happened.
type Kind string

// Every call of Lock or TryLock ends with Acquired or NotAcquired.
const (
	// Waiting means that the call has to wait for other holders or waiters.
	Waiting Kind = "waiting"
	// Moved means that the call's position in the queue has changed. It sets Position.
	Moved Kind = "moved"
	// Notified means that a node has woken the waiting call, usually because its turn has come.
	Notified Kind = "notified"
	// Acquired means that the call returns a lease. It sets Took, Waited, ID, Token and Validity.
	Acquired Kind = "acquired"
	// NotAcquired means that the call returns an error. It sets Took, Waited, Err and Reason.
	NotAcquired Kind = "not acquired"
)

// Every lease ends with Released or Lost. All these events set ID.
const (
	// Extended means that a quorum has renewed the lease. Validity is what was left beforehand.
	Extended Kind = "extended"
	// ExtensionFailed means that one node failed to renew the lease. It is emitted once per node
	// and extension, however often that is retried. It sets Node, Addr and Err.
	ExtensionFailed Kind = "extension failed"
	// Repaired means that the lock was restored on a node that lacked it. It sets Node and Addr.
	Repaired Kind = "repaired"
	// ReleaseRequested means that an operator has asked the holder to release the lock.
	ReleaseRequested Kind = "release requested"
	// Released means that the holder has released the lease. It sets Took. Err is set if the nodes
	// did not confirm the release, which is then retried in the background. Reason is [Closed] or
	// [Expired] if the lease ended for that reason instead. If the lock has passed to another goroutine, this event
	// can follow that one's [Acquired], and nothing is retried.
	Released Kind = "released"
	// Lost means that mutual exclusion could no longer be guaranteed. It sets Took, Err and Reason.
	Lost Kind = "lost"
	// Abandoned means that the library has stopped trying to release a lease or an unsuccessful
	// attempt on one node, where it expires by its TTL. In a long outage, that can happen after one try if the
	// node is not known to have granted the lock. It sets Node, Addr and Err.
	Abandoned Kind = "abandoned"
)

// OwnedCall means that a call has returned which acquires, renews or releases an owned lock, or a set of them. It sets
// Operation, Owner, Count and Took, and Lock is the first of the set. If the call has failed, it sets Err and Reason.
// Reason is then [Missing] or [Revoked] if the owner has lost a lock, and otherwise as for [NotAcquired]. The event
// never has the lock's data, so Err does not wrap the call's HeldError.
const OwnedCall Kind = "owned call"

// An Operation says what an [OwnedCall] did.
type Operation string

// The operations on owned locks.
const (
	Acquire Operation = "acquire" // Acquire or TryAcquire
	Renew   Operation = "renew"
	Release Operation = "release" // Release or ForceRelease
)

// These events describe nodes, and set Node and Addr. They are based on the calls that locks make,
// so a process that uses no locks sees none.
const (
	// NodeDown means that the node has stopped replying, or replies with errors. It sets Err.
	NodeDown Kind = "node down"
	// NodeUp means that the node works again. It sets Took.
	NodeUp Kind = "node up"
	// GracePeriod means that the node's server has restarted or failed over, so its grants do not count for a while.
	// It sets Length.
	GracePeriod Kind = "grace period"
	// Subscribed means that the node can notify this process's waiters.
	Subscribed Kind = "subscribed"
	// Unsubscribed means that it cannot, so waiters poll. Err is nil if the subscription was closed
	// because nothing needed it.
	Unsubscribed Kind = "unsubscribed"
)

// Dropped means that the observer was too slow, and Count events were discarded.
const Dropped Kind = "dropped"

// A Reason says why a call failed or a lease ended.
type Reason string

// The reasons for [NotAcquired].
const (
	Contended Reason = "contended" // another client holds the lock or is ahead in the queue
	Outage    Reason = "outage"    // too many nodes failed or did not reply
	Canceled  Reason = "canceled"  // the context had ended before the nodes were asked
	Closed    Reason = "closed"    // the provider was closed; also a reason for Released
	Invalid   Reason = "invalid"   // the error wraps ErrInvalid
	Deadlock  Reason = "deadlock"  // the error wraps ErrDeadlock
)

// The reasons for [Lost].
const (
	Deadline Reason = "deadline" // no quorum confirmed an extension in time
	Clock    Reason = "clock"    // the machine was suspended, or its clock was set forward
	Missing  Reason = "missing"  // too many nodes no longer have the lock
	Revoked  Reason = "revoked"  // an operator revoked the lease
	Overdue  Reason = "overdue"  // the lease reached its maximum hold time
)

// Expired is the reason for [Released] when a fixed TTL has run out. Programs often intend that, so
// it is not reported as a loss.
const Expired Reason = "expired"
