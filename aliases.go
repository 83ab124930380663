package redlatch

import (
	"context"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/redlock"
	"github.com/redlatch/redlatch/semaphore"
)

type (
	// A Mutex is a lock with one holder at a time. See [redlock.Mutex].
	Mutex = redlock.Mutex
	// An RWMutex is a lock for one writer or many readers. See [redlock.RWMutex].
	RWMutex = redlock.RWMutex
	// A Semaphore is a lock with a limited number of permits. See [semaphore.Semaphore].
	Semaphore = semaphore.Semaphore

	// A Locker is any of these locks, or a wrapper around one. See [core.Locker].
	Locker = core.Locker
	// A Lease is the right to hold a lock. See [core.Lease].
	Lease = core.Lease
	// A LeaseConfig describes the lease of a custom Locker. See [core.LeaseConfig].
	LeaseConfig = core.LeaseConfig

	// Options configures all the locks of a provider. See [core.Options].
	Options = core.Options
	// LockOptions configures a single lock. See [core.LockOptions].
	LockOptions = core.LockOptions

	// A Scripter is one Redis deployment, as returned by an adapter. See [core.Scripter].
	Scripter = core.Scripter
	// A NodeError is the failure of one node. See [core.NodeError].
	NodeError = core.NodeError
)

// Test for these errors with [errors.Is]. Package core describes them in full.
var (
	ErrNotAcquired = core.ErrNotAcquired // another client holds the lock or is ahead in its queue
	ErrNotRun      = core.ErrNotRun      // Do did not call its function
	ErrLost        = core.ErrLost        // the lease ended before it was released
	ErrExpired     = core.ErrExpired     // with ErrLost: the fixed TTL ran out
	ErrOverdue     = core.ErrOverdue     // with ErrLost: the limit of HoldAtMost was reached
	ErrRevoked     = core.ErrRevoked     // with ErrLost: an operator revoked the lease
	ErrReleased    = core.ErrReleased    // the cause of a released lease's context
	ErrTimeout     = core.ErrTimeout     // inside a NodeError: the node did not reply in time
	ErrDeadlock    = core.ErrDeadlock    // Lock would wait for a lease in its own context
	ErrInvalid     = core.ErrInvalid     // an option or argument is wrong
	ErrClosed      = core.ErrClosed      // the provider, or a node's client, has been closed
)

// FromContext returns the lease that ctx carries. See [core.FromContext].
func FromContext(ctx context.Context) (*Lease, bool) { return core.FromContext(ctx) }

// WithoutLeases returns a child of ctx that carries no leases. See [core.WithoutLeases].
func WithoutLeases(ctx context.Context) context.Context { return core.WithoutLeases(ctx) }

// Deadlock returns an error if l would have to wait for a lease that ctx carries. See [core.Deadlock].
func Deadlock(ctx context.Context, l Locker) error { return core.Deadlock(ctx, l) }

// NewLease returns a lease for a custom Locker, and a function that ends it. See [core.NewLease].
func NewLease(ctx context.Context, config LeaseConfig) (*Lease, context.CancelCauseFunc) {
	return core.NewLease(ctx, config)
}
