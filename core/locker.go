package core

import (
	"context"
	"fmt"
	"slices"
)

// A Locker is one way to hold a lock: a mutex, either side of a reader-writer lock, or permits of a
// semaphore. Lockers are stateless and safe for concurrent use; each acquisition has its own [Lease].
// They are not reentrant.
//
// A custom or fake Locker creates its leases with [NewLease]. A Locker that wraps another, for example to
// add logging, should have a method
//
//	Unwrap() Locker
//
// so that redlatch.LockAll, [Deadlock] and package admin can tell which lock it is.
type Locker interface {
	// Name returns the name that the lock was created with.
	Name() string

	// Lock waits until the lock is acquired or ctx ends. If it would wait for a lease that ctx carries (see
	// [FromContext]), it returns [ErrDeadlock] at once. If ctx ends just as the lock is granted, Lock may still
	// return a lease, which must be released as usual.
	Lock(ctx context.Context) (*Lease, error)

	// TryLock acquires the lock without waiting. Its error wraps [ErrNotAcquired] if another client
	// holds the lock or is waiting for it.
	TryLock(ctx context.Context) (*Lease, error)
}

// Innermost follows the Unwrap methods of l and returns the last Locker in the chain, which for this
// module's locks is a [*Resource]. It returns nil if any Locker in the chain is nil.
func Innermost(l Locker) Locker {
	for !isNil(l) {
		wrapper, ok := l.(interface{ Unwrap() Locker })
		if !ok {
			return l
		}
		l = wrapper.Unwrap()
	}
	return nil
}

// WithoutLeases returns a child of ctx that carries no leases, so that Lock waits where it would have
// returned [ErrDeadlock]. It is for a goroutine that waits for a lock held by the code that started it.
//
// The child still ends with ctx, and therefore with the lease if ctx comes from redlatch.Do. Such a
// goroutine usually needs WithoutLeases(context.WithoutCancel(ctx)).
func WithoutLeases(ctx context.Context) context.Context {
	return context.WithValue(ctx, leaseKey{}, nil)
}

// Deadlock returns an error that wraps [ErrDeadlock] if l would have to wait for live leases that ctx
// carries, and nil otherwise. This module's locks check that themselves. A custom [Locker] that admits
// only one holder should call Deadlock at the start of Lock.
//
// If l is a read lock and ctx carries only read leases on it, Deadlock returns nil. RLock still returns
// ErrDeadlock if a writer is queued, because that writer is waiting for those leases. For a semaphore, Deadlock
// returns an error only if the permits that ctx carries leave too few for l. For a custom Locker, it returns an
// error if ctx carries a lease whose [LeaseConfig].Lock equals l, after both have been unwrapped.
func Deadlock(ctx context.Context, l Locker) error {
	if own := liveLeasesOn(ctx, l); len(own) > 0 && !hasRoomBeside(Innermost(l), own) {
		return fmt.Errorf("redlatch: lock %q: %w", l.Name(), deadlockError(own[0]))
	}
	return nil
}

func deadlockError(own *Lease) error {
	return fmt.Errorf("%w: the context carries a lease on the same lock (token %d); "+
		"release it first, or use WithoutLeases if another goroutine will", ErrDeadlock, own.token)
}

// liveLeasesOn returns the live leases that ctx carries on the same lock as l.
func liveLeasesOn(ctx context.Context, l Locker) (own []*Lease) {
	for _, lease := range carriedLeases(ctx) {
		if sameLock(Innermost(l), Innermost(lease.lock)) && !slices.Contains(own, lease) && lease.check() == nil {
			own = append(own, lease)
		}
	}
	return own
}

// carriedLeases returns all the leases that ctx carries, with groups replaced by their members.
func carriedLeases(ctx context.Context) (leases []*Lease) {
	for {
		carrier, ok := ctx.Value(leaseKey{}).(*leaseContext)
		if !ok {
			return leases
		}
		leases = append(leases, carrier.lease)
		leases = append(leases, carrier.lease.members...)
		ctx = carrier.parent
	}
}

func sameLock(a, b Locker) bool {
	resourceA, okA := a.(*Resource)
	resourceB, okB := b.(*Resource)
	if okA && okB {
		return resourceA.SameLock(resourceB)
	}
	return a != nil && equal(a, b)
}

// hasRoomBeside reports whether wanted can be acquired while the given leases on the same lock are held.
func hasRoomBeside(wanted Locker, leases []*Lease) bool {
	r, ok := wanted.(*Resource)
	if !ok {
		return false
	}

	// A reader has a Weight of 0, and shares the lock only with other readers.
	heldWeight, readers := 0, 0
	for _, lease := range leases {
		weight := Innermost(lease.lock).(*Resource).spec.Weight
		heldWeight += weight
		if weight == 0 {
			readers++
		}
	}
	if r.spec.Weight == 0 {
		return heldWeight == 0
	}
	return readers == 0 && heldWeight+r.spec.Weight <= r.spec.Capacity
}
