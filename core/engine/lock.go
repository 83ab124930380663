package engine

import (
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/failure"
)

// This file has the calls that acquire a lease, from their validation to the choice between waiting and trying.

// Lock implements [core.Locker].
func (r *Resource) Lock(ctx context.Context) (*core.Lease, error) { return r.acquire(ctx, r.wait) }

// TryLock implements [core.Locker].
func (r *Resource) TryLock(ctx context.Context) (*core.Lease, error) { return r.acquire(ctx, r.try) }

// acquire does what Lock and TryLock have in common.
func (r *Resource) acquire(ctx context.Context, strategy func(*caller) (*core.Lease, error)) (*core.Lease, error) {
	c := &caller{resource: r, ctx: ctx, start: time.Now()}
	if err := r.beginCall(ctx); err != nil {
		return nil, c.fail(err)
	}
	defer r.engine.life.endUserWork()

	lease, err := strategy(c)
	if err != nil {
		return nil, c.fail(err)
	}
	return lease, nil
}

// beginCall counts a call on r as user work, unless it cannot succeed. If it returns nil, the caller must call
// r.engine.life.endUserWork.
func (r *Resource) beginCall(ctx context.Context) error {
	e := r.engine
	if r.err != nil {
		return r.err
	}
	if ctx.Err() != nil {
		return failure.OfContext(ctx)
	}
	if err := e.transport.Err(); err != nil {
		return err
	}
	if !e.admit(ctx) {
		return errEngineClosed
	}
	return nil
}

func (r *Resource) try(c *caller) (*core.Lease, error) {
	acquired, err := r.tryAcquire(c.ctx, c.start)
	if err != nil {
		return nil, err
	}
	return r.hold(acquired, c, nil)
}

func (r *Resource) tryAcquire(ctx context.Context, start time.Time) (Acquired, error) {
	acquired, err := r.spec.Algorithm.TryAcquire(ctx, r)
	if err != nil && err == ctx.Err() { // the algorithm returns it unwrapped
		// On several nodes, the time may have gone into retries after a split vote, which the nodes have all answered.
		var overdue error
		if len(r.nodes) == 1 {
			overdue = r.overdueError(ctx, start)
		}
		err = r.interrupted(ctx, start, overdue)
	}
	return acquired, err
}

// wait queues c behind the other callers in this process, and returns when it has the lock, its context ends or
// the queue fails it.
//
// If c's context already carries a lease on the lock, c could end up waiting for itself. So it fails with
// ErrDeadlock if the lock has no room for both, and skips the queue if it is a reader (a Weight of 0).
func (r *Resource) wait(c *caller) (*core.Lease, error) {
	switch own := r.leasesIn(c.ctx); {
	case !r.hasRoomBeside(own):
		return nil, deadlockError(own[0])
	case len(own) > 0 && r.spec.Weight == 0:
		return r.readAgain(c, own[0])
	}

	if r.spec.Exclusive {
		c.prepareLease() // a cohort passes the lock on with its mutex held
	}
	q, err := r.engine.queues.join(c)
	if err != nil {
		return nil, err
	}

	// Once Shutdown has been called, c may wait only for as long as its context carries a live lease.
	reconsider := r.engine.life.shutdownBegun()
	for {
		select {
		case o := <-c.ready:
			return o.lease, o.err
		case <-c.ctx.Done():
			return q.leave(c)
		case <-reconsider:
		}

		if outer := r.engine.leaseIn(c.ctx); outer != nil {
			reconsider = outer.lease.Context().Done()
		} else {
			reconsider = nil
			q.refuse(c)
		}
	}
}

// readAgain acquires a read lock for a caller that already has one. It must not queue, because only a writer can be
// in its way, and that writer is waiting for the first lease.
func (r *Resource) readAgain(c *caller, first *lockLease) (*core.Lease, error) {
	for attempt := 0; ; attempt++ {
		lease, err := r.try(c)
		if errors.Is(err, core.ErrNotAcquired) {
			return nil, deadlockError(first)
		}
		if !isBriefDelay(err) || c.ctx.Err() != nil {
			return lease, err
		}

		select {
		case <-time.After(backoff.Delay(0, attempt)):
		case <-c.ctx.Done():
			return nil, r.interrupted(c.ctx, c.start, err)
		case <-first.lease.Context().Done(): // a restart may have cost it, and then the caller is like any other
			return r.wait(c)
		}
		if !r.engine.serves(c.ctx) {
			return nil, errEngineClosed
		}
	}
}
