package redlatch

import (
	"context"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/owned"
	"github.com/redlatch/redlatch/redlock"
	"github.com/redlatch/redlatch/semaphore"
)

// A Mutex is a lock with one holder at a time. Create it with [Provider.Mutex], and pass it to [Do] or call its
// methods:
//
//   - [redlock.Mutex.Lock] waits for its turn to hold the lock, and returns a [Lease].
//   - [redlock.Mutex.TryLock] does not wait. If the lock is taken, its error wraps [ErrNotAcquired].
//   - [redlock.Mutex.With] returns a copy with other [LockOptions].
type Mutex = redlock.Mutex

// An RWMutex is a lock for one writer or many readers. Create it with [Provider.RWMutex].
//
//   - [redlock.RWMutex.Lock] and [redlock.RWMutex.TryLock] acquire it for writing, as does passing it to [Do].
//   - [redlock.RWMutex.RLock] and [redlock.RWMutex.TryRLock] acquire it for reading, as does passing
//     [redlock.RWMutex.RLocker] to Do.
//   - [redlock.RWMutex.With] returns a copy with other [LockOptions].
//
// It does not exclude the readers or writers of the .NET package DistributedLock.Redis.
type RWMutex = redlock.RWMutex

// A Semaphore is a lock with a limited number of permits. Create it with [Provider.Semaphore].
//
//   - [semaphore.Semaphore.Acquire] and [semaphore.Semaphore.TryAcquire] take one permit, as does passing
//     [semaphore.Semaphore.Locker] to [Do].
//   - [semaphore.Semaphore.AcquireN], [semaphore.Semaphore.TryAcquireN] and [semaphore.Semaphore.LockerN] take
//     several at once.
//   - [semaphore.Semaphore.Available] counts the free permits.
//   - [semaphore.Semaphore.With] returns a copy with other [LockOptions].
type Semaphore = semaphore.Semaphore

// An OwnedLock is a lock that one process can acquire and another can release. It belongs to an owner of the
// caller's choice, has no [Lease], and lasts for a TTL. Create it with [Provider.OwnedLock].
//
//   - [owned.Lock.Acquire] waits for the lock, and [owned.Lock.TryAcquire] does not.
//   - [owned.Lock.Renew] sets a new TTL, and [owned.Lock.Release] frees the lock. Both need the same owner.
//   - [owned.Lock.Get] returns the holder's [owned.Record], and [owned.Lock.ForceRelease] frees the lock whoever
//     owns it.
//   - [owned.All] combines several into a set, of which an owner gets all or none.
type OwnedLock = owned.Lock

// A Locker is what [Do] acquires: a [Mutex], either side of an [RWMutex], permits of a [Semaphore], or a wrapper
// around one of these, such as [Within]. See [core.Locker] for its methods:
//
//	Name() string
//	Lock(ctx context.Context) (*Lease, error)
//	TryLock(ctx context.Context) (*Lease, error)
type Locker = core.Locker

// A Lease is the right to hold a lock. Unless the lock has a fixed TTL, a lease that is never released is held for
// as long as the process runs. Its main methods are:
//
//   - [core.Lease.Run] calls a function and then releases the lock. [core.Lease.Release] only releases it.
//   - [core.Lease.Context] ends before anyone else can acquire the lock. [core.Lease.Bind] combines that with a
//     context of yours.
//   - [core.Lease.Token] returns the fencing token, which is higher than that of every earlier holder; for a permit,
//     of every earlier holder of its slot. It is 0 for readers and for [LockAll].
//   - [core.Lease.Extend] sets a new TTL, if the lock has a fixed one.
//   - [core.Lease.Confirm] asks the nodes whether they still have the lock.
//   - [core.Lease.Slot] tells the holders of a semaphore apart.
type Lease = core.Lease

// Options configures all the locks of a provider. Nil and zero fields select the defaults. These are the fields
// that most programs set; [core.Options] describes all of them.
//
//   - Expiry is how long others wait after a holder has crashed. The default is 30 s.
//   - Timeout is how long a node has to reply. The default is 3 s.
//   - KeyPrefix is prepended to each lock's name to form its Redis key.
//   - Observer receives events for logs, metrics and traces.
//   - RestartGuard and MinReplicas can keep a restart or a failover from granting a lock twice, each at a cost in
//     availability.
type Options = core.Options

// LockOptions configures a single lock, through the lock's With method. See [core.LockOptions] for details.
//
//   - TTL gives the lock a fixed lifetime, instead of extending it until it is released.
//   - Expiry, ExtensionCadence and MinValidity override those of the provider's [Options].
type LockOptions = core.LockOptions

// A Scripter is one Redis deployment, as returned by an adapter such as goredis.New. To write an adapter for
// another client, see [core.Scripter].
type Scripter = core.Scripter

// A NodeError is the failure of one node, as opposed to contention. Find it with [errors.AsType]. Its fields Node,
// Addr and Err say which node failed and how, and [core.NodeError.Temporary] says whether waiting can help.
type NodeError = core.NodeError

// Test for these errors with [errors.Is]. Package core describes them in full.
var (
	ErrNotAcquired = core.ErrNotAcquired // the lock is held, or others are ahead in its queue
	ErrNotRun      = core.ErrNotRun      // Do did not call its function
	ErrLost        = core.ErrLost        // the lease ended before it was released
	ErrExpired     = core.ErrExpired     // with ErrLost: the fixed TTL ran out
	ErrOverdue     = core.ErrOverdue     // with ErrLost: the limit of HoldAtMost was reached
	ErrRevoked     = core.ErrRevoked     // with ErrLost: an operator revoked the lease
	ErrReleased    = core.ErrReleased    // the cause of a released lease's context
	ErrNoReply     = core.ErrNoReply     // inside a NodeError: the node did not reply in time
	ErrDeadlock    = core.ErrDeadlock    // Lock would wait for a lease in its own context
	ErrInvalid     = core.ErrInvalid     // an option or argument is wrong
	ErrClosed      = core.ErrClosed      // the provider, or a node's client, has been closed
	ErrNotReleased = core.ErrNotReleased // from Close or Shutdown: locks may stay taken until they expire
)

// WithoutLeases returns a child of ctx that carries no leases. See [core.WithoutLeases].
func WithoutLeases(ctx context.Context) context.Context { return core.WithoutLeases(ctx) }
