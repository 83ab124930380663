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
	"github.com/redlatch/redlatch/internal/tuning"
)

// try takes all the mutexes or none, without waiting for other holders.
func (c *acquireCall) try(ctx context.Context) error {
	for attempt := 0; ; attempt++ {
		start := time.Now()
		missing := c.takeFreeMutexes(ctx)
		if len(missing) == 0 {
			return nil
		}

		releaseMutexes(c.members, engine.ReleaseRequest{})
		for _, m := range missing {
			if !errors.Is(m.mutexErr, core.ErrNotAcquired) {
				return m.mutexErr
			}
		}

		// Find out who holds the locks. If the holders have left since, or have not stored their records yet, try again.
		isLastAttempt := attempt == tuning.SplitVoteRetries
		errs := concurrently(missing, func(_ int, m *member) error { return m.findHolder(ctx, isLastAttempt) })
		if len(errs) > 0 {
			return errs[0]
		}
		if isFinal, err := c.refusal(ctx, missing); isFinal || isLastAttempt {
			return err
		}
		backoff.Sleep(ctx, backoff.Delay(time.Since(start), attempt))
	}
}

// findHolder sets m.holder. If the nodes disagree, another attempt is usually quicker than waiting for a node that may
// be hung, so the holder then stays unknown, unless this is the last attempt.
func (m *member) findHolder(ctx context.Context, isLastAttempt bool) error {
	s, err := m.read(ctx, "", func(*snapshot) bool { return !isLastAttempt })
	if err != nil {
		return err
	}
	if m.holder, err = s.confirmedHolder(); isLastAttempt {
		return err
	}
	return nil
}

// refusal returns the error for an attempt whose refused members have their holders set. isFinal reports that another
// attempt would end the same way.
func (c *acquireCall) refusal(ctx context.Context, refused []*member) (isFinal bool, err error) {
	isOwn := func(m *member) bool { return m.holder.isOwnedBy(c.owner) }
	own := slices.DeleteFunc(slices.Clone(refused), func(m *member) bool { return !isOwn(m) })
	hadOwnLock := c.foundOwnLock
	c.foundOwnLock = len(own) > 0
	if len(own) == len(c.members) {
		return c.confirmAll(ctx)
	}

	if i := slices.IndexFunc(refused, func(m *member) bool { return m.holder.isSettled() && !isOwn(m) }); i >= 0 {
		if c.foundOwnLock {
			return true, fmt.Errorf("%w; %q already holds %q, so a call for this set does not wait",
				refused[i].heldError(), c.owner, own[0].Name())
		}
		return true, refused[i].heldError()
	}
	if i := slices.IndexFunc(refused, func(m *member) bool { return !m.holder.isSettled() }); i >= 0 {
		return false, refused[i].heldError() // perhaps the owner's other call is in the middle of its commit
	}

	// The other members were free, but that was before the owner's were read. Another call may have acquired the whole
	// set in between, so it takes a second attempt to be sure.
	if !hadOwnLock {
		return false, own[0].changingHandsError()
	}

	// A part of the set is not confirmed, because that would keep a failed call from releasing it.
	return true, fmt.Errorf("%w, who holds only a part of the set; acquire the other locks, and then renew the set",
		own[0].heldError())
}

// confirmAll is the part of refusal for an owner that was found to hold every lock.
func (c *acquireCall) confirmAll(ctx context.Context) (isFinal bool, err error) {
	gone, failed := splitErrors(concurrently(c.members, func(_ int, m *member) error {
		validUntil, err := m.confirm(ctx, m.holder.id)
		if err == nil {
			m.holder.ValidUntil = validUntil
		}
		return err
	}))
	if len(failed) > 0 {
		return true, failed[0]
	}
	if len(gone) > 0 {
		return false, c.members[0].changingHandsError()
	}

	earliest := slices.MinFunc(c.members, func(a, b *member) int {
		return a.holder.ValidUntil.Compare(b.holder.ValidUntil)
	})
	return true, earliest.resource.Wrap(&HeldError{Name: earliest.Name(), Holder: earliest.holder.Record, SameOwner: true})
}

// confirm makes it safe to rely on a lock that an earlier call has acquired. If that call failed, its release may
// still be in flight. The error wraps ErrNotLocked if id no longer holds the lock.
func (l *Lock) confirm(ctx context.Context, id string) (validUntil time.Time, err error) {
	start := time.Now()
	millisLeft, err := l.write(ctx, engine.RunRequest{Script: confirmScript, Args: []string{id}, Replicate: true})
	if err != nil {
		return time.Time{}, err
	}

	// Only the nodes that have confirmed count, because the release may still clear the others.
	slices.Sort(millisLeft)
	return expiry(start, millisLeft[len(millisLeft)-l.resource.Quorum()]), nil
}

func (m *member) heldError() error { return m.explain(m.holder.heldError(m.Name()), m.mutexErr) }

func (m *member) changingHandsError() error {
	return m.resource.Wrap(&HeldError{Name: m.Name(), Acquiring: true})
}

// explain returns the error for the user, given a refusal that wraps a HeldError. If that has nothing to tell, the
// mutex's own error says more about who is in the way.
func (l *Lock) explain(refusal, mutexErr error) error {
	if held := heldErrorIn(refusal); held.Holder.Owner == "" && !held.Acquiring {
		return failure.WithMessage(refusal, mutexErr.Error())
	}
	return l.resource.Wrap(refusal)
}

func isHeldBy(err error, owner string) bool {
	held, ok := errors.AsType[*HeldError](err)
	return ok && held.Holder.Owner == owner
}
