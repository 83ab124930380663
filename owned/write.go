package owned

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/failure"
)

// write runs a script that replies with a positive number or REFUSED. If a majority of the nodes accepts it, write
// returns their replies. If the refusals rule that out, the error wraps ErrNotLocked.
func (l *Lock) write(ctx context.Context, req engine.RunRequest) (accepted []int64, err error) {
	req.IsConclusive = func(results []engine.Result) bool {
		_, err := l.countWrites(results)
		return err == nil || errors.Is(err, ErrNotLocked)
	}

	results, err := l.resource.Run(ctx, req)
	if err != nil {
		return nil, err
	}
	return l.countWrites(results)
}

// countWrites returns the outcome of write for the given results.
func (l *Lock) countWrites(results []engine.Result) (accepted []int64, err error) {
	var failures []error
	for _, result := range results {
		if result.Err != nil {
			failures = append(failures, result.Err)
		} else if reply, _ := result.Value.(int64); reply > 0 {
			accepted = append(accepted, reply)
		}
	}

	switch quorum := l.resource.Quorum(); {
	case len(accepted) >= quorum:
		return accepted, nil
	case len(accepted)+len(failures) >= quorum:
		return nil, l.resource.Wrap(failure.Join(failures...))
	default:
		return nil, l.resource.Wrap(ErrNotLocked)
	}
}

// retry calls try again after temporary failures of the nodes, until Options.Timeout has passed, ctx ends or the
// provider is closed.
func (l *Lock) retry(ctx context.Context, try func() error) error {
	retryUntil := time.Now().Add(l.resource.Options().Timeout)
	for attempt := 0; ; attempt++ {
		err := try()
		timeLeft := time.Until(retryUntil)
		if !failure.Any(err, (*core.NodeError).Temporary) || timeLeft <= 0 || ctx.Err() != nil {
			return err
		}

		select {
		case <-time.After(min(backoff.Delay(0, attempt), timeLeft)):
		case <-l.resource.Closing():
			return err
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", err, failure.OfContext(ctx))
		}
	}
}
