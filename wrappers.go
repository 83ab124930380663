package redlatch

import (
	"context"
	"fmt"
	"time"

	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/ready"
	"github.com/redlatch/redlatch/internal/values"
)

// wrapper is embedded by Lockers that change how another Locker is acquired.
type wrapper struct{ Locker }

func (w wrapper) Unwrap() Locker { return w.Locker }

// wrap returns a wrapper of l. A nil Locker is an invalid lock like any other.
func wrap(l Locker) wrapper {
	if values.IsNil(l) {
		l = engine.Invalid("", fmt.Errorf("%w: the Locker is nil", ErrInvalid))
	}
	return wrapper{l}
}

// Within returns a Locker whose Lock gives up after wait. The error then wraps [context.DeadlineExceeded],
// and also [ErrNotAcquired] if another client held the lock. If wait is 0 or negative, Lock behaves like TryLock.
func Within(l Locker, wait time.Duration) Locker { return limitedWait{wrap(l), max(wait, 0)} }

type limitedWait struct {
	wrapper
	wait time.Duration
}

func (w limitedWait) Lock(ctx context.Context) (*Lease, error) {
	if w.wait == 0 {
		return w.TryLock(ctx)
	}

	ctx, cancel := context.WithTimeout(ctx, w.wait)
	defer cancel()
	return w.Locker.Lock(ctx)
}

// WaitForReady returns a Locker whose Lock also waits out temporary failures of the nodes, such as a restart
// or a failover, instead of returning them. Failures that need an operator, such as a wrong password, are
// still returned at once; docs/errors.md lists both kinds. If ctx ends first, the error wraps ctx's error and
// the last failure. TryLock is unchanged.
//
// Within(WaitForReady(l), d) limits the whole wait to d. WaitForReady(Within(l, d)) waits for the nodes until
// ctx ends, and for other holders for at most d.
func WaitForReady(l Locker) Locker { return readyWait{wrap(l)} }

type readyWait struct{ wrapper }

func (w readyWait) Lock(ctx context.Context) (*Lease, error) {
	return ready.Wait(ctx, w.Locker.Lock)
}

// HoldAtLeast returns a Locker whose lock no other client gets for d after it was acquired, even if it is
// released earlier, the provider is closed or the process dies. d may be longer than the lock's Expiry.
//
// With TryLock, that makes a rate limit, as in "at most once an hour". With Lock or [Do], each caller would wait and
// then run too. For a job that several replicas start on a schedule, use package
// [github.com/redlatch/redlatch/schedule], because a bare TryLock skips the job after a restart.
//
// Unless d is between 1 ms and one year, every operation returns [ErrInvalid].
func HoldAtLeast(l Locker, d time.Duration) Locker {
	apply := func(ctx context.Context, lease *Lease) error { return lease.HoldAtLeast(ctx, d) }
	return holdLimit{wrapper: wrap(l), isMinimum: true, apply: apply}.checked(d)
}

// HoldAtMost returns a Locker whose leases end d after they were acquired, with a cause that wraps [ErrLost] and
// [ErrOverdue]. It is for work that might hang. A second HoldAtMost replaces the first, even if it is longer.
//
// The lock passes to the next waiter when the holder releases it, or when it expires. To have the nodes free
// it after exactly d, use a fixed TTL instead; see [LockOptions]. Unless d is between 1 ms and one year, every
// operation returns [ErrInvalid].
func HoldAtMost(l Locker, d time.Duration) Locker {
	apply := func(_ context.Context, lease *Lease) error { return lease.HoldAtMost(d) }
	return holdLimit{wrapper: wrap(l), apply: apply}.checked(d)
}

// A holdLimit applies a minimum or maximum hold time to each lease.
type holdLimit struct {
	wrapper
	isMinimum bool
	apply     func(context.Context, *Lease) error
}

// checked returns h, or an invalid lock if its hold time is out of range.
func (h holdLimit) checked(holdTime time.Duration) Locker {
	if err := engine.CheckHoldTime(holdTime); err != nil {
		return engine.Invalid(h.Name(), err)
	}
	return h
}

func (h holdLimit) Lock(ctx context.Context) (*Lease, error) { return h.acquire(ctx, h.Locker.Lock) }

func (h holdLimit) TryLock(ctx context.Context) (*Lease, error) {
	return h.acquire(ctx, h.Locker.TryLock)
}

func (h holdLimit) acquire(ctx context.Context, lock func(context.Context) (*Lease, error)) (*Lease, error) {
	lease, err := engine.CheckLease(lock(ctx))
	if err != nil {
		return nil, err
	}
	if err := h.apply(ctx, lease); err != nil {
		_ = lease.Release(ctx) // it is retried in the background if it fails
		return nil, err
	}
	return lease, nil
}

// anyLayer reports whether match returns true for l or for any Locker that it wraps.
func anyLayer(l Locker, match func(Locker) bool) bool {
	for !match(l) {
		w, ok := l.(interface{ Unwrap() Locker })
		if !ok {
			return false
		}
		l = w.Unwrap()
	}
	return true
}
