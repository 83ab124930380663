package schedule

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/ready"
	"github.com/redlatch/redlatch/internal/tuning"
)

const (
	// pausesPerHold shortens the pauses for a short hold, so that about 25 attempts fit before the deadline.
	pausesPerHold = 50

	// previousRunWait is how long a replica waits after an outage for an earlier run to end. That run may be over
	// already, with a release that the outage has delayed. Without an outage there is no wait, because it would occupy
	// a slot in every replica's scheduler for as long as a job overruns.
	previousRunWait = 5 * time.Second
)

// A run is one replica's attempt to run a job that is due.
type run struct {
	mutex     *redlatch.Mutex
	resource  *engine.Resource // of mutex
	deadline  time.Time        // after this, the mutex could be free because another replica has done the run
	holdUntil time.Time        // when the mutex may be acquired for the next run
	maxPause  time.Duration    // between attempts
}

// claim tries the mutex until it succeeds, the run turns out to belong to another replica, or ctx ends.
//
// It does not queue for the mutex, because a replica that had lost would repeat the run if the nodes forgot the lock.
func (r *run) claim(ctx context.Context) (*redlatch.Lease, error) {
	var obstacle error      // why the latest attempt failed
	busySince := time.Now() // the mutex has refused every attempt since then
	sawOutage := false
	for {
		lease, err := r.try(ctx)
		pause := r.maxPause

		switch {
		case err == nil:
			go r.announce(lease)
			return lease, nil

		case errors.Is(err, redlatch.ErrNotAcquired):
			holder := r.identifyHolder(ctx)
			if holder == thisRun {
				return nil, err
			}

			obstacle = errors.New(err.Error()) // ErrNotAcquired would say that another replica has the run
			busyFor := time.Since(busySince)
			if holder == earlierRun && (!sawOutage || busyFor >= previousRunWait) {
				return nil, fmt.Errorf("%w; the previous run has not ended in time: %w", obstacle, context.DeadlineExceeded)
			}

			// The holder is most often a winner that is about to announce itself, so the first pauses are short.
			pause = min(max(busyFor, tuning.MinBackoff), r.maxPause)

		case ready.IsOutage(err), errors.Is(err, redlatch.ErrLost): // a node may restart between the grant and the hold
			// Nodes that grant nothing, as in this replica's grace period, can still show the winner.
			if r.identifyHolder(ctx) == thisRun {
				return nil, r.resource.Wrap(redlatch.ErrNotAcquired)
			}
			obstacle, busySince, sawOutage = err, time.Now(), true

		case obstacle != nil && errors.Is(err, ctx.Err()):
			// The attempt was cut short, so the one before it says more.

		default:
			return nil, err
		}

		if !backoff.Sleep(ctx, pause) {
			return nil, fmt.Errorf("%w; gave up on this run: %w", obstacle, failure.OfContext(ctx))
		}
	}
}

// try makes one attempt to acquire the mutex with its minimum hold time.
func (r *run) try(ctx context.Context) (*redlatch.Lease, error) {
	lease, err := r.mutex.TryLock(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.hold(ctx, lease); err != nil {
		_ = lease.Release(ctx) // it is retried in the background if it fails
		return nil, err
	}
	return lease, nil
}

// hold keeps the other replicas from repeating the run.
func (r *run) hold(ctx context.Context, lease *redlatch.Lease) error {
	// The process may have been paused. Only the wall clock goes on while a machine is suspended.
	now := time.Now()
	if now.After(r.deadline) || now.Round(0).After(r.deadline) {
		return r.resource.Wrap(fmt.Errorf("granted too late for this run: %w", context.DeadlineExceeded))
	}
	return lease.HoldAtLeast(ctx, r.holdUntil.Sub(now))
}
