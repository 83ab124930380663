// Package ready waits out temporary failures of the nodes, for redlatch.WaitForReady and for the command.
package ready

import (
	"context"
	"errors"
	"fmt"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/failure"
)

// Wait calls acquire again for as long as it fails with an outage. If ctx ends first, the error wraps ctx's error
// and the last failure.
func Wait[T any](ctx context.Context, acquire func(context.Context) (T, error)) (T, error) {
	var lastFailure error
	for attempt := 0; ; attempt++ {
		result, err := acquire(ctx)

		// An attempt that ctx has cut short says nothing about the nodes, unless it found the lock held.
		wasCutShort := ctx.Err() != nil && errors.Is(err, ctx.Err()) && !errors.Is(err, core.ErrNotAcquired)
		if wasCutShort && lastFailure != nil {
			break
		}
		if err == nil || ctx.Err() != nil || !IsOutage(err) {
			return result, err
		}

		lastFailure = err
		if !backoff.Sleep(ctx, backoff.Delay(0, attempt)) {
			break
		}
	}

	var zero T
	return zero, fmt.Errorf("%w; stopped waiting for the nodes: %w", lastFailure, failure.OfContext(ctx))
}

// IsOutage reports whether err is a temporary failure of the nodes.
func IsOutage(err error) bool {
	for _, other := range []error{core.ErrNotAcquired, core.ErrInvalid, core.ErrClosed, core.ErrLost} {
		if errors.Is(err, other) {
			return false
		}
	}
	return failure.Any(err, (*core.NodeError).Temporary)
}
