package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/failure"
)

// A call holds the circumstances of one call into the library, against which its result is checked.
type call struct {
	worker      *worker
	description string
	ctx         context.Context
	provider    *provider
	phase       *activePhase // in which the call started
	start       time.Time

	afterClose bool      // the provider had been closed before the call started
	waits      bool      // the call waits for other holders
	deadline   time.Time // when the caller stops waiting; zero if it has no timeout
}

func (w *worker) newCall(ctx context.Context, description string, p *provider) *call {
	return &call{
		worker: w, description: description, ctx: ctx, provider: p,
		phase: w.phase.Load(), start: time.Now(), afterClose: p.closed.Load(),
	}
}

func (c *call) violated(rule, format string, args ...any) {
	c.worker.violated(rule, "%s: %s: %s", c.worker.name, c.description, fmt.Sprintf(format, args...))
}

// interrupted reports whether the caller has stopped waiting.
func (c *call) interrupted() bool {
	return c.ctx.Err() != nil || (!c.deadline.IsZero() && !time.Now().Before(c.deadline))
}

// checkError checks that err, unless it is nil, is of a documented kind and that what it says is true. expected
// lists the errors that this call may return besides those of its context, the nodes and a closed provider.
func (c *call) checkError(err error, expected ...error) {
	var (
		nodeErr       *redlatch.NodeError
		blamesNodes   = errors.As(err, &nodeErr)
		blamesContext = errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
		blamesClose   = errors.Is(err, redlatch.ErrClosed)
		isExpected    = slices.ContainsFunc(expected, func(target error) bool { return errors.Is(err, target) })
	)

	switch {
	case err == nil:
	case errors.Is(err, redlatch.ErrInvalid), failure.Any(err, isUnexplained):
		c.violated(RuleAPI, "no fault explains the error: %v", err)
	case !blamesNodes && !blamesContext && !blamesClose && !isExpected:
		c.violated(RuleAPI, "the error is of no documented kind: %v", err)
	case blamesContext && !c.interrupted():
		c.violated(RuleAPI, "the context has not ended, but the error is: %v", err)
	case blamesClose && c.provider.drainedAt.Load() == nil:
		c.violated(RuleAPI, "the provider is open, but the error is: %v", err)
	case blamesNodes && errors.Is(err, redlatch.ErrNotAcquired):
		c.violated(RuleAPI, "the error blames both the nodes and another client: %v", err)
	case (blamesNodes || errors.Is(err, redlatch.ErrNotReleased)) && !blamesContext && c.phase.NodesWork:
		c.violated(RuleAvailability, "the nodes are healthy, but the error is: %v", err)
	}
}

// isUnexplained reports whether a node's failure is permanent, although the only permanent fault that the tests
// cause is a changed password. A bug in a script shows up this way.
func isUnexplained(err *redlatch.NodeError) bool {
	passwordErrors := []string{"WRONGPASS", "NOAUTH", "ERR Protocol error: unauthenticated"}
	matches := func(code string) bool { return failure.HasCode(err, code) }
	return !err.Temporary() && !slices.ContainsFunc(passwordErrors, matches)
}

// checkAcquired checks the result of Lock or TryLock, and reports whether it succeeded. If not, it records that
// the acquisition has ended.
func (c *call) checkAcquired(err error, a *acquisition, expected ...error) bool {
	w := c.worker
	c.checkError(err, append(expected, redlatch.ErrNotAcquired)...)
	if !c.deadline.IsZero() {
		c.checkReturnedBy(c.deadline)
	}
	if drainedAt := c.provider.drainedAt.Load(); drainedAt != nil && c.waits {
		c.checkReturnedBy(drainedAt.Add(w.maxCallTime()))
	}

	refused := errors.Is(err, redlatch.ErrNotAcquired) && !c.interrupted()
	switch {
	case err == nil && c.afterClose:
		c.violated(RuleAPI, "a closed provider granted the lock")
	case err == nil:
	case refused && c.waits:
		c.violated(RuleAPI, "Lock stopped waiting for another client: %v", err)
	case refused:
		a.Refused = true
		w.count(countRefusals)
	case c.interrupted():
		w.count(countTimeouts)
	case errors.Is(err, redlatch.ErrClosed):
		w.count(countWaitsClosed)
	default:
		w.count(countOutages)
	}

	if err != nil {
		a.gaveUp()
	}
	return err == nil
}

// maxCallTime bounds the calls that do not wait for other clients. The longest of them need two rounds, such as
// an acquisition that is in flight and then its release, and may first wait for a free slot in a batcher.
func (w *Workload) maxCallTime() time.Duration { return 3 * w.config.Options.Timeout }

// checkReturnedBy checks that a call that has just returned was not late. Real time is too imprecise for that.
func (c *call) checkReturnedBy(deadline time.Time) {
	if late := time.Since(deadline); late > 0 && c.worker.config.VirtualTime {
		c.violated(RuleAPI, "it returned %v too late, after %v", late, time.Since(c.start))
	}
}
