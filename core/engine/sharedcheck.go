package engine

import (
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/failure"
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
		return errMissing
	case release != nil:
		return release.wait(context.Background())
	case errors.Is(err, core.ErrLost):
		h.handleMissing()
	}
	return err
}

// askNodes sends a check to each node, and judges the replies as those to a release are judged. Unlike an extension,
// it outlasts the current lease, and neither retries nor repairs.
func (h *heldLock) askNodes(ctx context.Context) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	a, r := h.acquisition, h.resource
	replies := make(chan Reply, r.NumNodes())
	for _, n := range r.nodes {
		n.Send(transport.RequestLane, &transport.Call{
			Ctx: ctx, Script: r.spec.Kind.check, Keys: r.keys[:1:1], Args: []string{a.id},
			Done: func(res transport.Result) { replies <- a.decode(n, res) },
		})
	}

	votes := checkVotes{resource: r, replied: make([]bool, r.NumNodes()), failures: make([]error, r.NumNodes())}
	for !votes.isDecided() {
		select {
		case reply := <-replies:
			if reply.Status == revoked {
				h.handleRevocation()
			}
			votes.add(reply)
		case <-votes.graceOver():
			return votes.err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return votes.err()
}

// checkVotes counts the replies to a check.
type checkVotes struct {
	resource              *Resource
	held, missing, failed int

	// These have an element for each node.
	replied  []bool
	failures []error
}

func (v *checkVotes) add(reply Reply) {
	v.replied[reply.Node] = true
	switch reply.Status {
	case OK, revoked: // a revoked lock stays taken until it is released
		v.held++
	case Failed:
		v.failed++
		v.failures[reply.Node] = reply.Err
	default:
		v.missing++
	}
}

// tolerance returns how many nodes a majority can do without.
func (v *checkVotes) tolerance() int { return v.resource.NumNodes() - v.resource.Quorum() }

func (v *checkVotes) isDecided() bool {
	return v.held >= v.resource.Quorum() || v.missing > v.tolerance()
}

// graceOver returns a channel that fires when the remaining nodes are no longer worth waiting for. It is nil until a
// majority has replied, or cannot.
func (v *checkVotes) graceOver() <-chan time.Time {
	if v.held+v.missing < v.resource.Quorum() && v.failed <= v.tolerance() {
		return nil
	}
	return v.resource.GraceOver(func(node int) bool { return v.replied[node] })
}

func (v *checkVotes) err() error {
	switch {
	case v.missing > v.tolerance():
		return errMissing
	case v.failed > v.tolerance():
		return failure.Join(v.failures...)
	default:
		return nil
	}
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
