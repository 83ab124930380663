package redlatch

import (
	"context"

	"github.com/redlatch/redlatch/internal/engine"
)

// A Mutex is a lock that one holder has at a time, on a majority of its nodes. It is
// stateless and safe for concurrent use; each acquisition has its own [Lease]. It is not
// reentrant.
//
// On each node the hold is the string at exactly the lock's key, prefix and name, set
// with a TTL. So a Mutex and the locks of other libraries that use SET NX PX exclude each
// other on one name.
type Mutex struct{ side *side }

// Name returns the name that the mutex was made with.
func (m *Mutex) Name() string { return m.side.Name() }

// Lock waits until the mutex is held or ctx ends, in the order of arrival. If others hold it
// until then, the error is [ErrNotAcquired] and ctx's error.
//
// Lock returns the failures of nodes, each a [NodeError], at once until a majority has
// answered in this call. After that it waits until a node that cannot be reached, is not ready
// or refuses this client's rights is back, or ctx ends; docs/errors.md has the list. With
// [WaitForReady] it also waits before a majority has answered.
func (m *Mutex) Lock(ctx context.Context) (*Lease, error) { return m.side.Lock(ctx) }

// TryLock makes one attempt. The error is [ErrNotAcquired] if others hold the mutex or wait
// for it, and the [NodeError] of each node that failed if these decide.
func (m *Mutex) TryLock(ctx context.Context) (*Lease, error) { return m.side.TryLock(ctx) }

// Unwrap returns the lock as [LockAll] and [Deadlock] know it, also beneath a type that
// embeds the Mutex.
func (m *Mutex) Unwrap() Locker { return m.side }

// An RWMutex is a lock that one writer or any number of readers have at a time, on a
// majority of its nodes. Each reader has a lease of its own. Readers and writers get the lock
// in the order of their arrival, readers next to each other together. So a waiting writer
// stops later readers, and waiting readers stop later writers.
//
// An RWMutex is stateless and safe for concurrent use. It is not reentrant, and a reader
// cannot become a writer without releasing first.
type RWMutex struct{ write, read *side }

// Name returns the name that the lock was made with.
func (m *RWMutex) Name() string { return m.write.Name() }

// Lock waits until the caller is the only holder or ctx ends; see [Mutex.Lock].
func (m *RWMutex) Lock(ctx context.Context) (*Lease, error) { return m.write.Lock(ctx) }

// TryLock makes one attempt to become the only holder; see [Mutex.TryLock]. It does not
// hold up readers.
func (m *RWMutex) TryLock(ctx context.Context) (*Lease, error) { return m.write.TryLock(ctx) }

// RLock waits until the caller is one of the readers or ctx ends; see [Mutex.Lock]. The lease
// has no fencing token.
func (m *RWMutex) RLock(ctx context.Context) (*Lease, error) { return m.read.Lock(ctx) }

// TryRLock makes one attempt to become one of the readers. The error is [ErrNotAcquired] if
// there is a writer, or one waits; see [Mutex.TryLock] for failing nodes.
func (m *RWMutex) TryRLock(ctx context.Context) (*Lease, error) { return m.read.TryLock(ctx) }

// RLocker returns the reader side as a [Locker]: its Lock is RLock, its TryLock TryRLock.
func (m *RWMutex) RLocker() Locker { return m.read }

// Unwrap returns the writer side as [LockAll] and [Deadlock] know it.
func (m *RWMutex) Unwrap() Locker { return m.write }

// A Semaphore has a number of permits, each held by one holder at a time, on one node.
// It is stateless and safe for concurrent use; each acquisition has its own [Lease].
//
// On the node the permits are a sorted set at exactly the semaphore's key, prefix and name. Each
// member is a holder, and its score the server's time in milliseconds at which the permit ends.
type Semaphore struct {
	side  *side
	limit int
}

// Name returns the name that the semaphore was made with.
func (s *Semaphore) Name() string { return s.side.Name() }

// Limit returns the number of permits.
func (s *Semaphore) Limit() int { return s.limit }

// Acquire waits until a permit is held or ctx ends, in the order of arrival. [Lease.Slot] is a
// number that no other live holder has, from 0 to the limit less 1. If others hold all permits until
// ctx ends, the error is [ErrNotAcquired] and ctx's error. The failure of the node is a
// [NodeError], and ctx's error if that has ended; see [Mutex.Lock].
func (s *Semaphore) Acquire(ctx context.Context) (*Lease, error) { return s.side.Lock(ctx) }

// TryAcquire makes one attempt. The error is [ErrNotAcquired] if no permit is free, or others
// wait for the free ones, and a [NodeError] if the node failed.
func (s *Semaphore) TryAcquire(ctx context.Context) (*Lease, error) { return s.side.TryLock(ctx) }

// Available returns how many permits are free now, by the server's clock. It takes none, and
// the number may be out of date when it returns. The error is a [NodeError], [ErrClosed], or
// ctx's own.
func (s *Semaphore) Available(ctx context.Context) (int, error) { return s.side.lock.Available(ctx) }

// Locker returns the semaphore as a [Locker]: its Lock is Acquire, its TryLock TryAcquire.
func (s *Semaphore) Locker() Locker { return s.side }

// A side is a lock of package engine as a Locker: a mutex, one side of a reader-writer lock, or a permit.
type side struct{ lock *engine.Lock }

// Engine returns the lock for package admin.
func (s *side) Engine() *engine.Lock { return s.lock }

func (s *side) Name() string { return s.lock.Name }

func (s *side) Lock(ctx context.Context) (*Lease, error) {
	l := &Lease{}
	held, err := s.lock.Acquire(ctx, l.end, func(behind bool) error { return waitsForItself(ctx, s, behind) })
	if err != nil {
		return nil, err
	}
	l.begin(ctx, s, held.Token, held.Slot+1, held)
	return l, nil
}

func (s *side) TryLock(ctx context.Context) (*Lease, error) {
	l := &Lease{}
	held, err := s.lock.Acquire(ctx, l.end, nil)
	if err != nil {
		return nil, err
	}
	l.begin(ctx, s, held.Token, held.Slot+1, held)
	return l, nil
}
