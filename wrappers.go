package redlatch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/failure"
)

// wrapper is embedded by Lockers that change how another Locker is acquired.
type wrapper struct{ Locker }

func (w wrapper) Unwrap() Locker { return w.Locker }

func (w wrapper) invalidf(format string, args ...any) error {
	return fmt.Errorf("redlatch: lock %q: %w: %s", w.Name(), ErrInvalid, fmt.Sprintf(format, args...))
}

// Within returns a Locker whose Lock gives up after wait. The error then wraps [context.DeadlineExceeded],
// and also [ErrNotAcquired] if another client held the lock. If wait is 0, Lock behaves like TryLock. If it
// is negative, Lock returns [ErrInvalid].
func Within(l Locker, wait time.Duration) Locker { return limitedWait{wrapper{l}, wait} }

type limitedWait struct {
	wrapper
	wait time.Duration
}

func (w limitedWait) Lock(ctx context.Context) (*Lease, error) {
	switch {
	case w.wait < 0:
		return nil, w.invalidf("the time to wait is %v; it must not be negative", w.wait)
	case w.wait == 0:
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
func WaitForReady(l Locker) Locker { return readyWait{wrapper{l}} }

type readyWait struct{ wrapper }

func (w readyWait) Lock(ctx context.Context) (*Lease, error) {
	var lastFailure error
	for attempt := 0; ; attempt++ {
		lease, err := w.Locker.Lock(ctx)

		// An attempt that ctx has cut short says nothing about the nodes, unless it found the lock held.
		wasCutShort := ctx.Err() != nil && errors.Is(err, ctx.Err()) && !errors.Is(err, ErrNotAcquired)
		if wasCutShort && lastFailure != nil {
			break
		}
		if err == nil || ctx.Err() != nil || !isTemporaryOutage(err) {
			return lease, err
		}

		lastFailure = err
		if !backoff.Sleep(ctx, backoff.Delay(0, attempt)) {
			break
		}
	}
	return nil, fmt.Errorf("%w; stopped waiting for the nodes: %w", lastFailure, failure.OfContext(ctx))
}

func isTemporaryOutage(err error) bool {
	for _, other := range []error{ErrNotAcquired, ErrInvalid, ErrClosed, ErrLost} {
		if errors.Is(err, other) {
			return false
		}
	}
	return failure.Any(err, (*NodeError).Temporary)
}

// HoldAtLeast returns a Locker whose lock no other client gets for d after it was acquired, even if it is
// released earlier, the provider is closed or the process dies. d may be longer than the lock's Expiry.
//
// It is for jobs that several replicas start by their own clocks, and for limits such as "at most once an
// hour". Lock and TryLock return [ErrInvalid] if d is not positive or l is a custom Locker.
func HoldAtLeast(l Locker, d time.Duration) Locker {
	apply := func(ctx context.Context, lease *Lease) error { return lease.HoldAtLeast(ctx, d) }
	return holdLimit{wrapper: wrapper{l}, limit: d, isMinimum: true, apply: apply}
}

// HoldAtMost returns a Locker whose leases end d after they were acquired, with a cause that wraps [ErrLost]
// and [ErrOverdue]. It is for work that might hang and block everyone else.
//
// The lock passes to the next waiter when the holder releases it, or when it expires. To have the nodes free
// it after exactly d, use a fixed TTL instead; see [LockOptions]. Lock and TryLock return [ErrInvalid] if d
// is not positive.
func HoldAtMost(l Locker, d time.Duration) Locker {
	apply := func(_ context.Context, lease *Lease) error { return lease.HoldAtMost(d) }
	return holdLimit{wrapper: wrapper{l}, limit: d, apply: apply}
}

// A holdLimit applies a minimum or maximum hold time to each lease.
type holdLimit struct {
	wrapper
	limit     time.Duration
	isMinimum bool
	apply     func(context.Context, *Lease) error
}

func (h holdLimit) Lock(ctx context.Context) (*Lease, error) { return h.acquire(ctx, h.Locker.Lock) }

func (h holdLimit) TryLock(ctx context.Context) (*Lease, error) {
	return h.acquire(ctx, h.Locker.TryLock)
}

func (h holdLimit) acquire(ctx context.Context, lock func(context.Context) (*Lease, error)) (*Lease, error) {
	if h.limit <= 0 {
		return nil, h.invalidf("the hold time is %v; it must be positive", h.limit)
	}

	lease, err := lock(ctx)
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
