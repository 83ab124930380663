package core

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlatch/redlatch/observe"
)

// A lockLease is a [Lease] on a heldLock. It implements leaseBackend.
type lockLease struct {
	Lease
	held       *heldLock
	acquiredAt time.Time

	// The remaining fields are guarded by held.mu.
	endedAt      time.Time   // zero while the lease is live
	releasedAt   time.Time   // zero until Release is called
	overdueTimer *time.Timer // set by HoldAtMost
	runs         int         // calls of Run in progress
	closed       bool        // Client.Close ended the lease
	observed     bool        // the observer has seen the lease start, but not end
}

// startLeaseLocked makes a new lease the current one.
func (h *heldLock) startLeaseLocked(c *caller, token int64, now Instant) *Lease {
	l := &lockLease{held: h, acquiredAt: now.monotonic}
	l.init(c.ctx, l, c.resource, token, h.slot)
	h.current = l

	acquired := observe.Event{Kind: observe.Acquired, ID: h.acquisition.id, Token: token, Validity: now.until(h.deadline)}
	l.observed = c.emitOutcome(acquired)
	return &l.Lease
}

// finishLocked ends the lease's context. It does not affect the lock.
func (l *lockLease) finishLocked(cause error, now Instant) {
	l.end(cause)
	l.endedAt = now.monotonic
	if l.overdueTimer != nil {
		l.overdueTimer.Stop()
	}
}

func (l *lockLease) event(e observe.Event) observe.Event {
	e.ID, e.Token = l.held.acquisition.id, l.token
	return l.held.resource.event(l.values.parent, e)
}

func (l *lockLease) emitLocked(e observe.Event) {
	if l.observed {
		l.held.resource.client.events.Emit(l.event(e))
	}
}

// reportEndLocked emits the lease's last event, unless that has been done.
func (l *lockLease) reportEndLocked(e observe.Event) {
	if !l.observed {
		return
	}
	l.observed = false

	if e.Time = l.endedAt; e.Time.IsZero() {
		e.Time = time.Now()
	}
	e.Took = e.Time.Sub(l.acquiredAt)
	l.held.resource.client.events.EmitAlways(l.event(e))
}

func (l *lockLease) validUntil() time.Time {
	h := l.held
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.checkDeadlineLocked()

	deadline := h.deadline.monotonic
	if wallClockJumped(h.deadline, now) {
		deadline = now.monotonic.Add(now.until(h.deadline))
	}
	if !l.releasedAt.IsZero() && l.releasedAt.Before(deadline) {
		return l.releasedAt
	}
	return deadline
}

func (l *lockLease) confirm(ctx context.Context) error { return l.held.confirm(ctx) }

func (l *lockLease) setTTL(ctx context.Context, ttl time.Duration) error {
	h, r := l.held, l.held.resource
	if !r.timing.isFixed() {
		return r.Wrap(invalidf("Extend needs a lock with a fixed TTL, but this one is extended automatically"))
	}
	if err := errors.Join(
		checkRange("the TTL", ttl, minTTL, maxDuration),
		checkGuardCovers(r.client.opts.RestartGuard, ttl),
	); err != nil {
		return r.Wrap(err)
	}

	// The nodes may apply a shorter TTL even if their replies never arrive, so the lease shrinks first.
	h.mu.Lock()
	now := h.checkDeadlineLocked()
	if Validity(ttl) < now.until(h.deadline) {
		h.deadline = now.add(Validity(ttl))
		h.resetTimerLocked(now)
	}
	h.version++
	req := ExtendRequest{ttl: max(ttl, time.Until(h.holdUntilLocked())), version: h.version, mayShorten: true}
	h.mu.Unlock()

	return h.extend(ctx, req, func(sentAt, now Instant) {
		if req.version == h.version { // otherwise a later call decides
			l.emitLocked(observe.Event{Kind: observe.Extended, Validity: now.until(h.deadline)})
			h.deadline = sentAt.add(Validity(ttl))
		}
	})
}

func (l *lockLease) holdAtLeast(ctx context.Context, d time.Duration) error {
	h := l.held
	until := l.acquiredAt.Add(d)

	// The time is recorded before it is stored, so that a concurrent Extend does not cut it short.
	h.mu.Lock()
	now := h.checkDeadlineLocked()
	if h.current != l { // the lease has just ended, and the lock has passed to another
		h.mu.Unlock()
		return l.endCause()
	}
	h.pendingHolds = append(h.pendingHolds, until)
	remaining := until.Sub(now.monotonic)
	alreadyCovered := remaining <= max(now.until(h.deadline), 0)

	// The version keeps a delayed Extend from shortening the lock afterwards.
	req := ExtendRequest{ttl: remaining, token: h.lastToken, version: h.version}
	h.mu.Unlock()

	// The nodes must keep the lock for that long even if this process dies right now.
	var err error
	if !alreadyCovered {
		err = h.extend(ctx, req, func(_, _ Instant) {})
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.Index(h.pendingHolds, until)
	h.pendingHolds = slices.Delete(h.pendingHolds, i, i+1)
	if err == nil && until.After(h.confirmedHold) {
		h.confirmedHold = until
	}
	return err
}

func (l *lockLease) holdAtMost(d time.Duration) {
	h := l.held
	h.mu.Lock()
	defer h.mu.Unlock()
	if !l.endedAt.IsZero() {
		return
	}
	if l.overdueTimer != nil {
		l.overdueTimer.Stop()
	}

	// The holder may still be working then, so the lock stays taken until the holder releases it or it expires.
	l.overdueTimer = time.AfterFunc(time.Until(l.acquiredAt.Add(d)), func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if now := h.checkDeadlineLocked(); l.endedAt.IsZero() {
			h.loseLocked(observe.Overdue, fmt.Errorf("%w: %w (%v)", ErrLost, ErrOverdue, d), now)
		}
	})
}

func (l *lockLease) listen() { l.held.acquisition.listen() }

func (l *lockLease) beginRun() {
	l.held.resource.client.userWork.add()
	l.held.mu.Lock()
	defer l.held.mu.Unlock()
	l.runs++
}

func (l *lockLease) endRun() {
	defer l.held.resource.client.userWork.done()
	l.held.mu.Lock()
	defer l.held.mu.Unlock()
	l.runs--
}

// errReleaseContinues means that the context of Release ended before the outcome was known.
var errReleaseContinues = errors.New("the release continues in the background")

func (l *lockLease) release(ctx context.Context) error {
	h, client := l.held, l.held.resource.client

	h.mu.Lock()
	now := h.checkDeadlineLocked()
	l.releasedAt = now.monotonic
	h.tokenWasUsed = h.tokenWasUsed || l.tokenWasRead.Load()
	if h.passOnLocked(now) {
		h.mu.Unlock()
		return nil
	}

	if l.closed && now.until(h.deadline) <= 0 {
		h.loss = h.resource.Wrap(fmt.Errorf("%w: it expired after the provider was closed", ErrLost))
	}
	client.userWork.add()
	h.stopLocked(ErrReleased, now) // the holder must see this before anyone else can get the lock
	wait, loss := h.sendReleaseLocked(), h.loss
	h.mu.Unlock()

	err := wait(ctx)
	if err == nil || err != ctx.Err() { // wait returns it unwrapped
		return l.releaseCompleted(err, loss)
	}

	go func() { _ = l.releaseCompleted(wait(context.Background()), loss) }()
	if loss != nil {
		return loss
	}
	return h.resource.Wrap(fmt.Errorf("%w: %w", errReleaseContinues, err))
}

// releaseCompleted reports the outcome of a release to the observer, and returns the error for the user.
// loss is what had ended the lease before the release, if anything.
func (l *lockLease) releaseCompleted(err, loss error) error {
	h := l.held
	defer h.resource.client.userWork.done()

	// Only now, so that the next attempt does not overtake the release and get queued behind it.
	h.cohort.end()

	h.mu.Lock()
	defer h.mu.Unlock()
	deadlineHasPassed := h.resource.client.now().until(h.deadline) <= 0

	event := observe.Event{Kind: observe.Released}
	switch {
	case loss != nil:
		event = observe.Event{Kind: observe.Lost, Reason: observe.Deadline, Err: loss}
	case errors.Is(err, ErrLost) && deadlineHasPassed:
		// The lock may simply have expired while the release was in flight, so this proves no loss.
	case errors.Is(err, ErrLost):
		event = observe.Event{Kind: observe.Lost, Reason: observe.Missing, Err: h.resource.Wrap(err)}
	case err != nil:
		event.Err = h.resource.Wrap(fmt.Errorf("release not confirmed: %w", err))
	}

	if l.closed && event.Kind == observe.Released {
		event.Reason = observe.Closed
	}
	l.reportEndLocked(event)
	return event.Err
}
