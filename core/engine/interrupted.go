package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/tuning"
)

// When a call's context ends, its error should say whether the nodes are to blame. This file decides that.

// interrupted returns the error for an operation whose context has ended. reason is what the operation
// was waiting for, or nil if that was the nodes' replies.
func (r *Resource) interrupted(ctx context.Context, start time.Time, reason error) error {
	if reason == nil {
		// A deadline says how long the nodes may take. A cancellation does not, and may come at once.
		var allowance time.Duration
		if errors.Is(ctx.Err(), context.Canceled) {
			allowance = r.ReplyAllowance()
		}
		reason = r.failuresSince(start, allowance)
	}
	err := fmt.Errorf("%w after %v", failure.OfContext(ctx), time.Since(start).Round(time.Millisecond))
	if reason != nil {
		err = fmt.Errorf("%w: %w", err, reason)
	}
	return err
}

// failuresSince returns a NodeError for each node that is failing, or that has not worked since start and has owed
// a reply for at least allowance.
func (r *Resource) failuresSince(start time.Time, allowance time.Duration) error {
	var failures []error
	for _, n := range r.nodes {
		if err := n.LatestFailure(); err != nil {
			failures = append(failures, n.Wrap(err))
		} else if !n.HasWorkedSince(start) && n.UnresponsiveFor() >= allowance {
			failures = append(failures, n.Wrap(transport.TimeoutError(time.Since(start))))
		}
	}
	return failure.Join(failures...)
}

// overdueAfter returns how long healthy nodes may need to answer. An attempt may first wait for a majority, and
// then give the other nodes an allowance of their own.
func (r *Resource) overdueAfter() time.Duration { return 2 * r.ReplyAllowance() }

// overdueError returns noReplyError for an unanswered request that was made at start. It returns nil if the request is
// not overdue, or if this process may have delayed it: blaming a healthy node is worse than omitting a NodeError.
func (r *Resource) overdueError(ctx context.Context, start time.Time) error {
	// A caller that wakes well after its deadline has been paused, even if no batch has detected that yet.
	deadline, hasDeadline := ctx.Deadline()
	wokeLate := hasDeadline && time.Since(deadline) > tuning.MaxWakeDelay

	if wokeLate || r.engine.transport.TimeToReplySince(start) <= r.overdueAfter() {
		return nil
	}
	return r.noReplyError(start)
}

// noReplyError returns the error for an attempt that began at start and is overdue. It names the nodes that are
// failing, or else all of them: a Redis Cluster goes on answering other calls while the lock's shard hangs.
func (r *Resource) noReplyError(start time.Time) error {
	if err := r.failuresSince(start, 0); err != nil {
		return err
	}

	var timeouts []error
	for _, n := range r.nodes {
		timeouts = append(timeouts, n.Wrap(transport.TimeoutError(time.Since(start))))
	}
	return failure.Join(timeouts...)
}
