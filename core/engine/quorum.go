package engine

import (
	"fmt"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/tuning"
)

// This file has what an [Algorithm] needs to judge the nodes' replies.

// NumNodes returns the number of nodes that the lock uses.
func (r *Resource) NumNodes() int { return len(r.nodes) }

// Quorum returns the number of nodes that form a majority.
func (r *Resource) Quorum() int { return len(r.nodes)/2 + 1 }

// ReplyAllowance returns how long an exchange with the lock's slowest node may take if both sides are healthy.
func (r *Resource) ReplyAllowance() time.Duration {
	var roundTrip time.Duration
	for _, n := range r.nodes {
		roundTrip = max(roundTrip, n.RoundTrip())
	}
	return tuning.SchedulingAllowance + 4*roundTrip
}

// ReplyAllowanceOver returns a channel that fires when the nodes that have not replied to a request are no longer worth
// waiting for. A node that has already been silent for a long time is probably down, and is not waited for. If
// no node is left to wait for, the channel fires at once.
func (r *Resource) ReplyAllowanceOver(hasReplied func(node int) bool) <-chan time.Time {
	allowance, longest := r.ReplyAllowance(), time.Duration(0)
	for _, n := range r.nodes {
		if !hasReplied(n.index) {
			longest = max(longest, allowance-n.UnresponsiveFor())
		}
	}
	return time.After(longest)
}

// errSlowGrant means that a grant arrived with less than MinValidity left.
var errSlowGrant = fmt.Errorf("%w in time", core.ErrNoReply)

// CheckValidity returns an error if a grant, which the given node was asked for at sentAt, has less
// than the lock's minimum validity left.
func (r *Resource) CheckValidity(node int, sentAt Instant) *core.NodeError {
	left := r.engine.now().Until(sentAt.Add(Validity(r.timing.ttl)))
	if left >= r.timing.minValidity {
		return nil
	}

	cause := errSlowGrant
	if paused := r.engine.transport.PausedSince(sentAt); left+paused >= r.timing.minValidity {
		cause = failure.WithMessage(cause, fmt.Sprintf(
			"this process was paused for up to %v, or its clock was set forward", paused.Round(time.Millisecond)))
	}
	return r.nodes[node].Wrap(fmt.Errorf(
		"%w: the lock was granted with %v of its %v left, less than MinValidity (%v)",
		cause, max(left, 0).Round(time.Millisecond), r.timing.ttl, r.timing.minValidity))
}
