package core

import "context"

// A Locker is one way to hold a lock: a mutex, either side of a reader-writer lock, or permits of a
// semaphore. Lockers are stateless and safe for concurrent use; each acquisition has its own [Lease].
// They are not reentrant.
//
// Creating a Locker never fails. If its name, an option or another argument is wrong, every operation on it, and
// on any Locker that is derived from it, returns [ErrInvalid] before anything is sent.
//
// A Locker that wraps another, for example to add logging, should have a method
//
//	Unwrap() Locker
//
// so that redlatch.LockAll and packages election and admin can tell which lock it is.
type Locker interface {
	// Name returns the name that the lock was created with.
	Name() string

	// Lock waits until the lock is acquired or ctx ends. If the leases that ctx carries (see [WithoutLeases])
	// keep it out, it returns [ErrDeadlock] at once; a semaphore's Acquire describes an exception. If ctx ends
	// just as the lock is granted, Lock may still return a lease, which must be released as usual.
	Lock(ctx context.Context) (*Lease, error)

	// TryLock acquires the lock without waiting. Its error wraps [ErrNotAcquired] if the lock is held, even by the
	// caller, or others are waiting for it. It never returns [ErrDeadlock].
	TryLock(ctx context.Context) (*Lease, error)
}

// WithoutLeases returns a child of ctx that carries no leases. A context from redlatch.Do, [Lease.Run], [Lease.Bind]
// or [Lease.Context] carries its lease and any outer ones, only so that Lock can return [ErrDeadlock]. With the
// child, Lock waits instead. It is for a goroutine that waits for a lock held by the code that started it.
//
// The child still ends with ctx, and therefore with the lease if ctx comes from redlatch.Do. Such a
// goroutine usually needs WithoutLeases(context.WithoutCancel(ctx)).
func WithoutLeases(ctx context.Context) context.Context {
	return context.WithValue(ctx, leaseKey{}, nil)
}
