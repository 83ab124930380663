package owned

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/failure"
)

// wait takes all the mutexes or none, and waits for any holder other than the call's own owner.
func (c *acquireCall) wait(ctx context.Context) error {
	for _, m := range c.members { // a lease in ctx would be one on the mutex, which the engine takes for another type
		if err := m.resource.WithSpec(&mutexSpec).CheckDeadlock(ctx); err != nil {
			return err
		}
	}

	// A single lock goes straight to its queue. A set is tried first, which takes one round trip if it is free, and
	// finds any member that the owner holds. The wait then outlasts or reports an outage of the nodes.
	var err error
	if len(c.members) > 1 {
		if err = c.try(ctx); err == nil || c.endsWait(err) {
			return err
		}
		if i := slices.IndexFunc(c.members, (*member).isInvalid); i >= 0 {
			return c.members[i].mutexErr
		}
	}

	for attempt := 0; ; attempt++ {
		if err = c.waitInOrder(ctx, err); !isHeldBy(err, c.owner) {
			return err
		}

		// try confirms the owner's locks. Wait again if they have just passed on, or another member is unsettled.
		if err = c.try(ctx); c.endsWait(err) || !errors.Is(err, core.ErrNotAcquired) {
			return err
		}
		backoff.Sleep(ctx, backoff.Delay(0, attempt))
	}
}

// endsWait reports whether an error of try shows that the owner holds some of the locks, which the call must not wait
// for. The error itself may be about a rival's lock.
func (c *acquireCall) endsWait(err error) bool {
	return isHeldBy(err, c.owner) || c.foundOwnLock && !heldErrorIn(err).Acquiring
}

// isInvalid reports whether the latest attempt found the lock or its keys invalid, and no node's recovery would help.
func (m *member) isInvalid() bool {
	invalid := errors.Is(m.mutexErr, core.ErrInvalid) || failure.Classify(m.mutexErr) == failure.Invalid
	return invalid && !failure.Any(m.mutexErr, (*core.NodeError).Temporary)
}

// waitInOrder waits for a mutex that the latest attempt did not get, and then tries the rest, until it has them
// all. If it fails, it holds none. reason is the error of the attempt before, if there was one.
//
// It never holds a mutex while it waits for an earlier one, so callers cannot deadlock. It does keep the earlier ones
// for a moment. Otherwise two callers that each got a part could both give way, and do so again and again.
func (c *acquireCall) waitInOrder(ctx context.Context, reason error) error {
	var attemptTook time.Duration
	for {
		next := c.nextToWaitFor()
		earlier, m, later := c.members[:next], c.members[next], c.members[next+1:]
		releaseMutexes(later, engine.ReleaseRequest{})

		// A rival that gives way needs about as long as this call did to find out that it must.
		start, allowance := time.Now(), m.resource.ReplyAllowance()
		stopTimer := releaseAfter(earlier, allowance+attemptTook)
		m.acquired, m.mutexErr = m.awaitTurn(ctx, c.owner)
		stopTimer()

		if err := m.mutexErr; err != nil {
			releaseMutexes(earlier, engine.ReleaseRequest{})
			if reason != nil && time.Since(start) < allowance {
				return withReason(ctx, err, reason)
			}
			return err
		}

		start = time.Now()
		missing := c.takeFreeMutexes(ctx)
		if len(missing) == 0 {
			return nil
		}

		attemptTook = time.Since(start)
		if first := missing[0]; errors.Is(first.mutexErr, core.ErrNotAcquired) {
			reason = first.explain(&HeldError{Name: first.Name()}, first.mutexErr)
		} else if attemptTook > allowance { // otherwise ctx may have ended before healthy nodes could reply
			reason = first.mutexErr
		}
	}
}

// nextToWaitFor returns the index of the first member that the latest attempt did not get. One that the owner was found
// to hold goes first, because an owner of a part of the set must not wait for the rest.
func (c *acquireCall) nextToWaitFor() int {
	isMissing := func(m *member) bool { return m.mutexErr != nil }
	isOwn := func(m *member) bool { return isMissing(m) && m.holder.isOwnedBy(c.owner) }

	if i := slices.IndexFunc(c.members, isOwn); i >= 0 {
		return i
	}
	return max(slices.IndexFunc(c.members, isMissing), 0)
}

// releaseAfter releases the members' mutexes after d, or sooner if their provisional TTL would otherwise leave too
// little time to commit. The members must not be used until stop has returned.
func releaseAfter(members []*member, d time.Duration) (stop func()) {
	for _, m := range members {
		if m.isTaken() {
			d = min(d, m.provisional.Options().Expiry/4-time.Since(m.acquired.SentAt.Monotonic))
		}
	}

	released := make(chan struct{})
	timer := time.AfterFunc(d, func() {
		defer close(released)
		releaseMutexes(members, engine.ReleaseRequest{})
	})
	return func() {
		if !timer.Stop() {
			<-released
		}
	}
}

// withReason returns the error for a wait that has failed with err soon after it began. If ctx has ended before the
// wait could find out what is in the way, that is still the reason why it began.
func withReason(ctx context.Context, err, reason error) error {
	switch {
	case !errors.Is(err, ctx.Err()):
		return err
	case errors.Is(err, core.ErrNotAcquired) && !isHeldBy(err, ""):
		return err
	case errors.Is(reason, ctx.Err()):
		return reason
	default:
		return failure.Join(reason, failure.OfContext(ctx))
	}
}

// awaitTurn waits for the mutex. It gives up with a HeldError if it finds that owner holds the lock.
func (m *member) awaitTurn(ctx context.Context, owner string) (engine.Acquired, error) {
	latest := &HeldError{Name: m.Name()}
	acquired, err := m.provisional.Acquire(ctx, func(refusal error) bool {
		return errors.As(refusal, &latest) && latest.Holder.Owner == owner
	})

	if ctx.Err() != nil && errors.Is(err, core.ErrNotAcquired) {
		held := *latest // the other waiters in this process have received the same refusal
		held.Holder.Data = slices.Clone(held.Holder.Data)
		err = m.explain(fmt.Errorf("%w: %w", failure.OfContext(ctx), &held), err)
	}
	return acquired, err
}

// readHolder implements [engine.Spec].ReadHolder.
func readHolder(ctx context.Context, r *engine.Resource) error {
	s, err := (&Lock{r}).read(ctx, "", func(*snapshot) bool { return false })
	if err != nil {
		return nil // the next poll reads again
	}
	h, err := s.confirmedHolder()
	if err != nil || h.id == "" {
		return nil
	}
	return h.heldError(r.Name())
}
