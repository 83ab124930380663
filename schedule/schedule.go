package schedule

import (
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/minhold"
	"github.com/redlatch/redlatch/internal/tuning"
)

// Once calls job if this replica gets the run that is now due, and returns nil if another one does. The package's
// comment explains minHold, and what can still repeat or skip a run.
//
// The job's context ends with ctx, or if the lock is lost. The error is as for [redlatch.Do]: it wraps
// [redlatch.ErrNotRun] if job was not called, for one of the reasons that [Claim] lists.
func Once(ctx context.Context, mutex *redlatch.Mutex, minHold time.Duration, job func(context.Context) error) error {
	lease, err := Claim(ctx, mutex, minHold)
	if errors.Is(err, redlatch.ErrNotAcquired) {
		return nil
	}
	if err != nil {
		return failure.Also(err, redlatch.ErrNotRun)
	}
	return lease.Run(ctx, job)
}

// Claim is like [Once], for callers that need the lease, as for a fence. Pass the job to the lease's Run method, or
// release the lease when the job has ended.
//
// The error wraps [redlatch.ErrNotAcquired] if, and only if, another replica has the run. If this replica has given up
// without seeing a winner, it wraps [context.DeadlineExceeded], and a [redlatch.NodeError] if the nodes were still
// failing. Failures that need an operator, such as a wrong password, are returned at once. The error wraps
// [redlatch.ErrInvalid] if minHold is out of range.
func Claim(ctx context.Context, mutex *redlatch.Mutex, minHold time.Duration) (*redlatch.Lease, error) {
	resource, err := engine.Resolve(mutex)
	if err != nil {
		return nil, err
	}
	if err := minhold.Check(minHold); err != nil {
		return nil, resource.Wrap(err)
	}

	// Both times count from now, so a run that gets its lock late does not delay the next one. A replica that is
	// less than minHold/2 behind the winner reaches its deadline before the winner's hold ends.
	due := time.Now()
	r := &run{
		mutex:     mutex,
		resource:  resource,
		deadline:  due.Add(minHold / 2),
		holdUntil: due.Add(minHold),
		maxPause:  min(minHold/pausesPerHold, tuning.MaxBackoff),
	}

	ctx, cancel := context.WithDeadline(ctx, r.deadline)
	defer cancel()
	return r.claim(ctx)
}
