package core

import (
	"errors"
	"fmt"

	"github.com/redlatch/redlatch/internal/failure"
)

// Every error from a lock wraps one of these, a context's error, or a [NodeError].
var (
	// ErrNotAcquired means that the lock is held, perhaps by the caller itself, or that others are ahead
	// in its queue. The error's message says which. If the call ended because its context did, the error also
	// wraps the context's error.
	//
	// If too many nodes fail to reach a quorum, the error wraps a [NodeError] for each of them instead
	// of ErrNotAcquired. An HTTP handler can thus answer 409 for a busy lock and 503 for an outage.
	ErrNotAcquired = errors.New("held or awaited by another client")

	// ErrLost means that mutual exclusion could no longer be guaranteed before the lease was
	// released. The error that wraps it gives the reason.
	ErrLost = errors.New("lease lost")

	// ErrRevoked accompanies ErrLost when an operator has revoked the lease. Other clients are kept
	// out until the holder calls Release or [Lease.ValidUntil] passes. Package owned reports it without ErrLost.
	ErrRevoked = errors.New("revoked by an operator")

	// ErrOverdue accompanies ErrLost when a lease reaches the limit set by [Lease.HoldAtMost]. Other
	// clients are kept out until the holder calls Release or [Lease.ValidUntil] passes.
	ErrOverdue = errors.New("maximum hold time reached")

	// ErrExpired accompanies ErrLost when the fixed TTL of a lease runs out; see [LockOptions].
	ErrExpired = errors.New("TTL expired")

	// ErrReleased is the cause of a lease's context after the lease has been released.
	ErrReleased = errors.New("lease released")

	// ErrNotRun accompanies the error of redlatch.Do, redlatch.DoWithLease or [Lease.Run] if, and only if, the
	// function was never called. It says nothing about the caller's earlier steps, such as a Do before this one.
	ErrNotRun = errors.New("function was not run")

	// ErrDeadlock means that Lock would wait for a lease that its own context carries. See
	// [WithoutLeases].
	ErrDeadlock = errors.New("deadlock")

	// ErrInvalid means that the program is wrong: an option or argument is out of range, a lock's
	// name is reserved or too long, or the list of nodes is unusable.
	ErrInvalid = errors.New("invalid configuration")

	// ErrClosed means that the provider has been closed or, inside a [NodeError], that the node's
	// Redis client has.
	ErrClosed = errors.New("closed")

	// ErrNotReleased means that a provider has closed although too few nodes had confirmed the release of
	// some locks. Other clients may have to wait until those expire. The error's message names them.
	ErrNotReleased = errors.New("not released")

	// ErrNoReply is wrapped by a [NodeError] when the node did not reply in time.
	ErrNoReply = errors.New("no reply")
)

// Adapters wrap these errors to report what their client's errors mean; see [Scripter].
var (
	// ErrNoScript means that the server has not cached the script. It is then sent in full.
	ErrNoScript = errors.New("script not cached")

	// ErrPoolExhausted means that the client had no free connection and did not wait for one. The
	// call is tried again until it times out.
	ErrPoolExhausted = errors.New("no free connection")
)

// A NodeError is the failure of one node. If several nodes fail, [errors.As] finds the first, and the
// message describes them all. Several calls may return the same NodeError, so it must not be modified.
type NodeError struct {
	Node int    // the node's index in the order passed to the constructor
	Addr string // the node's address, or "" if it is unknown
	Err  error
}

func (e *NodeError) Error() string {
	if e.Addr == "" {
		return fmt.Sprintf("node %d: %v", e.Node, e.Err)
	}
	return fmt.Sprintf("node %d (%s): %v", e.Node, e.Addr, e.Err)
}

// Unwrap returns e.Err.
func (e *NodeError) Unwrap() error { return e.Err }

// Temporary reports whether the failure can end without intervention, as a restart or a failover
// does. A wrong password, a denied permission and a closed client are not temporary.
func (e *NodeError) Temporary() bool {
	return !errors.Is(e.Err, ErrInvalid) && !errors.Is(e.Err, ErrClosed) && failure.Classify(e.Err) == failure.Transient
}
