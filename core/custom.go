package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// A LeaseConfig describes the [Lease] of a custom or fake [Locker]; see [NewLease]. The zero value is a
// lease that is held until it is released or ended. The functions may be called concurrently.
type LeaseConfig struct {
	// Lock is the lock that the lease belongs to, for [Lease.Name] and [Deadlock]. It may be nil.
	Lock Locker

	// Token is the fencing token, or 0 for none.
	Token int64

	// Permit is the number of a semaphore's permit, starting at 1, or 0 for other locks. [Lease.Slot]
	// returns one less.
	Permit int

	// Release releases the lock. It is called once, after the lease's context has ended, even if the
	// lease was lost. It may be nil.
	Release func(ctx context.Context) error

	// ValidUntil returns the deadline. It is called by every method that examines the lease. If the
	// deadline has passed, it must first end the lease with a cause that wraps [ErrLost]. If it is nil,
	// there is no deadline.
	ValidUntil func() time.Time

	// Confirm implements [Lease.Confirm]. If it is nil, a live lease counts as confirmed.
	Confirm func(ctx context.Context) error

	// Listen is called by the first call of [Lease.ReleaseRequested]. From then on, the Locker should
	// call request when the holder is asked to release the lock. It may be nil.
	Listen func(request func())
}

// NewLease returns a live lease for a custom [Locker], and a function that ends it. Pass that function a
// cause that wraps [ErrLost] when the lock is lost; only its first call has an effect. The lease has the
// values of ctx, but does not end with it.
func NewLease(ctx context.Context, config LeaseConfig) (*Lease, context.CancelCauseFunc) {
	l := &customLease{config: config, acquiredAt: time.Now()}
	l.init(ctx, l, config.Lock, config.Token, config.Permit-1)
	return &l.Lease, func(cause error) { l.end(cmp.Or(cause, context.Canceled)) }
}

// A customLease is a [Lease] that was created by NewLease. It implements leaseBackend.
type customLease struct {
	Lease
	config     LeaseConfig
	acquiredAt time.Time
}

func (l *customLease) validUntil() time.Time {
	if l.config.ValidUntil == nil {
		return time.Time{}
	}
	return l.config.ValidUntil()
}

func (l *customLease) release(ctx context.Context) (err error) {
	_ = l.check()
	l.end(ErrReleased)
	if l.config.Release != nil {
		err = l.config.Release(ctx)
	}

	if cause := l.endCause(); !errors.Is(cause, ErrReleased) && !errors.Is(err, cause) {
		return errors.Join(cause, err)
	}
	return err
}

func (l *customLease) confirm(ctx context.Context) error {
	if l.config.Confirm == nil {
		return nil
	}
	return l.config.Confirm(ctx)
}

func (l *customLease) setTTL(context.Context, time.Duration) error {
	return invalidf("the lease of a custom Locker cannot be extended")
}

func (l *customLease) holdAtLeast(context.Context, time.Duration) error {
	return invalidf("the lease of a custom Locker cannot have a minimum hold time")
}

func (l *customLease) holdAtMost(d time.Duration) {
	timer := time.AfterFunc(time.Until(l.acquiredAt.Add(d)), func() {
		l.end(fmt.Errorf("%w: %w (%v)", ErrLost, ErrOverdue, d))
	})
	l.onEnd(func(error) { timer.Stop() })
}

func (l *customLease) listen() {
	if l.config.Listen != nil {
		l.config.Listen(func() { l.signalReleaseRequested() })
	}
}

func (l *customLease) beginRun() {}
func (l *customLease) endRun()   {}
