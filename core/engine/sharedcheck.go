package engine

import (
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
)

// A release on the nodes tells its holder whether they still had the lock. A lease that passes the lock on sends no
// release, so it waits for a check instead, which must start after the lease has ended. The next holder does not wait.
//
// A cohort runs one check at a time, and the leases that end meanwhile share the next one, as in a database's group
// commit. The cohort's release could overtake a check, so it replaces those that have not completed.

// joinCheckLocked returns a function that waits for the outcome of a check that has yet to start. It is like the one
// that [Grant].Release returns.
func (h *heldLock) joinCheckLocked(now Instant) (wait func(context.Context) error) {
	c, r := h.cohort, h.resource
	if previous := c.check; previous == nil || c.checkHasStarted {
		c.check = r.engine.startShared(func() error { return h.runCheck(previous) })
		c.checkHasStarted = false
	}
	check := c.check

	// The check may follow another, and be replaced by the release. Together they get no more time than one call.
	return func(ctx context.Context) error {
		for {
			timeLeft := r.engine.opts.Timeout - r.engine.transport.TimeToReplySince(now.Monotonic)
			if timeLeft <= 0 {
				return r.noReplyError(now.Monotonic)
			}
			select {
			case <-check.done:
				return check.err
			case <-ctx.Done():
				return ctx.Err()
			case <-time.After(timeLeft):
			}
		}
	}
}

// runCheck finds out whether the nodes still have the lock, once the previous check has completed. previous may be nil.
func (h *heldLock) runCheck(previous *sharedResult) error {
	c := h.cohort
	if previous != nil {
		<-previous.done
	}
	h.mu.Lock()
	c.checkHasStarted = true
	h.mu.Unlock()

	err := h.askNodes(c.checkCtx)

	h.mu.Lock()
	wasMissing, release := h.wasMissing, c.release
	h.mu.Unlock()
	switch {
	case wasMissing:
		return ErrMissing
	case release != nil:
		return release.wait(context.Background())
	case errors.Is(err, core.ErrLost):
		h.handleMissing()
	}
	return err
}

// askNodes sends a check to each node, and returns the outcome. It sends nothing once ctx has ended.
func (h *heldLock) askNodes(ctx context.Context) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	ctx, dropQueued := context.WithCancel(ctx)
	defer dropQueued()
	return h.grant.Check(ctx)
}

// Check asks each node whether it has the lock. Unlike [Acquisition.Extend], it works after the lease has ended, and
// does not retry. Calls that are still queued are dropped when ctx ends. A revocation ends the current lease, and
// counts as OK.
func (a *Acquisition) Check(ctx context.Context) <-chan Reply {
	r := a.resource
	replies := make(chan Reply, len(r.nodes))
	for _, n := range r.nodes {
		c := &transport.Call{Ctx: ctx, Script: r.spec.Kind.check, Keys: r.keys[:1:1], Args: []string{a.id}}
		c.Done = func(res transport.Result) {
			reply := a.decode(n, res)
			if reply.Status == revoked {
				a.reportRevocation()
				reply.Status = OK // a revoked lock stays taken until it is released
			}
			replies <- reply
		}
		n.Send(transport.RequestLane, c)
	}
	return replies
}

// replaceChecksLocked makes the release that has just been sent decide the checks that have not completed. It takes
// and returns a function that waits for the release.
func (h *heldLock) replaceChecksLocked(wait func(context.Context) error) func(context.Context) error {
	c := h.cohort
	if c == nil || c.check == nil {
		return wait
	}
	c.stopChecks()
	c.release = h.resource.engine.startShared(func() error { return wait(context.Background()) })
	return c.release.wait
}

// A sharedResult is the outcome of background work that several goroutines wait for.
type sharedResult struct {
	done chan struct{}
	err  error // set before done is closed
}

// startShared calls f on a goroutine that Close waits for.
func (e *Engine) startShared(f func() error) *sharedResult {
	result := &sharedResult{done: make(chan struct{})}
	e.life.beginBackgroundWork()
	go func() {
		defer e.life.endBackgroundWork()
		result.err = f()
		close(result.done)
	}()
	return result
}

// wait returns the outcome, or ctx's error if ctx ends first.
func (s *sharedResult) wait(ctx context.Context) error {
	select {
	case <-s.done:
		return s.err
	case <-ctx.Done():
		return ctx.Err()
	}
}
