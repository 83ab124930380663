package semaphore

import (
	"context"
	"fmt"
	"time"

	"github.com/redlatch/redlatch/core"
)

// algorithm implements [core.Algorithm]. With one node, that node's reply is the outcome.
type algorithm struct{}

// TryAcquire asks the node once.
func (algorithm) TryAcquire(ctx context.Context, r *core.Resource) (core.Acquired, error) {
	acquisition := r.NewAcquisition()
	acquired, _, err := attempt(ctx, r, acquisition, core.AcquireRequest{Tokens: r.Tokens()})
	if err != nil {
		acquisition.Release(core.ReleaseRequest{})
	}
	return acquired, err
}

// A waiter joins the node's queue, and retries until the node grants the permits. It implements
// [core.Waiter].
type waiter struct {
	resource    *core.Resource
	acquisition *core.Acquisition
	ticket      int64      // 0 until the waiter has a position
	reply       core.Reply // to the latest attempt
}

func (algorithm) NewWaiter(r *core.Resource, ticket int64) core.Waiter {
	return &waiter{resource: r, acquisition: r.NewAcquisition(), ticket: ticket}
}

func (w *waiter) Attempt(ctx context.Context, tokens int) (acquired core.Acquired, err error) {
	request := core.AcquireRequest{Tokens: tokens, Wait: true, Ticket: w.ticket}
	acquired, w.reply, err = attempt(ctx, w.resource, w.acquisition, request)
	if w.reply.Status == core.Queued {
		w.ticket = w.reply.Ticket
	}
	return acquired, err
}

func (w *waiter) Await(ctx context.Context) (notified bool) {
	// No notification is sent when a permit expires, so the waiter has to retry by itself then.
	var limit time.Duration
	if w.reply.Status == core.Queued && w.reply.NextExpiry >= 0 {
		limit = w.reply.NextExpiry + time.Millisecond
	}
	return w.acquisition.Await(ctx, limit)
}

func (w *waiter) Position() int { return w.reply.Position }

func (w *waiter) Ticket() int64 { return w.reply.Ticket }

func (w *waiter) Leave() { w.acquisition.Release(core.ReleaseRequest{}) }

// attempt sends one request. The error is nil if the permits were acquired. Otherwise it is ctx's error,
// core.ErrNotAcquired, or the failure of the node.
func attempt(
	ctx context.Context, r *core.Resource, a *core.Acquisition, req core.AcquireRequest,
) (core.Acquired, core.Reply, error) {
	reply, err := receive(ctx, a.Acquire(req), core.ErrNotAcquired)
	if err != nil {
		return core.Acquired{}, reply, err
	}
	if err := r.CheckValidity(reply.Node, reply.SentAt); err != nil {
		return core.Acquired{}, reply, err
	}

	acquired := core.Acquired{
		Grant: grant{a}, Acquisition: a, SentAt: reply.SentAt, Token: reply.Token, Tokens: req.Tokens, Slot: reply.Slot,
	}
	return acquired, reply, nil
}

// receive waits for the node's reply. If the node says no, the error is ifDenied.
func receive(ctx context.Context, replies <-chan core.Reply, ifDenied error) (core.Reply, error) {
	select {
	case reply := <-replies:
		switch reply.Status {
		case core.OK:
			return reply, nil
		case core.Failed:
			return reply, reply.Err
		default:
			return reply, ifDenied
		}
	case <-ctx.Done():
		return core.Reply{}, ctx.Err()
	}
}

var errMissing = fmt.Errorf("%w: the server no longer has the permit", core.ErrLost)

// A grant is a holder's permits. It implements [core.Grant].
type grant struct{ acquisition *core.Acquisition }

func (g grant) Extend(ctx context.Context, req core.ExtendRequest) (core.Instant, error) {
	reply, err := receive(ctx, g.acquisition.Extend(ctx, req), errMissing)
	return reply.SentAt, err
}

func (g grant) Release(req core.ReleaseRequest) (wait func(context.Context) error) {
	replies := g.acquisition.Release(req)
	return func(ctx context.Context) error {
		_, err := receive(ctx, replies, errMissing)
		return err
	}
}
