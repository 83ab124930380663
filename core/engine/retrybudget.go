package engine

import (
	"context"
	"time"

	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/tuning"
)

// A retryBudget bounds the memory and the calls that speculative releases cost on one node. A release is speculative
// if the node is not known to have granted the lock. During an outage, every failed attempt may leave one.
//
// When the budget is used up, it admits no more releases, because the oldest attempts are the most likely to have run.
type retryBudget struct {
	releases chan struct{} // has an element for each release that is being retried
	calls    chan struct{} // has an element for each retry that is in flight or has recently failed
}

func newRetryBudget() retryBudget {
	return retryBudget{
		releases: make(chan struct{}, tuning.MaxSpeculativeReleases),
		calls:    make(chan struct{}, tuning.MaxSpeculativeFailures),
	}
}

// admit reports whether one more release may be retried. If so, the caller must call leave after its last retry.
func (b retryBudget) admit() bool {
	select {
	case b.releases <- struct{}{}:
		return true
	default:
		return false
	}
}

func (b retryBudget) leave() { <-b.releases }

// throttle calls send when the budget allows it, or as soon as ctx ends. Only failures count against the budget for
// longer than they take, so the backlog clears quickly once the node has recovered.
func (b retryBudget) throttle(ctx context.Context, send func() transport.Result) transport.Result {
	select {
	case b.calls <- struct{}{}:
	case <-ctx.Done():
		return send()
	}

	res := send()
	if res.Err == nil {
		<-b.calls
	} else {
		time.AfterFunc(tuning.MaxBackoff, func() { <-b.calls })
	}
	return res
}
