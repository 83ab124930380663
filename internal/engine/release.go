package engine

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/observe"
)

// Release gives the lock back, or hands it to the next caller of this process.
func (t *Lease) Release(ctx context.Context) error {
	if ctx.Err() != nil { // it must not keep the lock from being given back
		ctx = context.Background()
	}
	return t.of.release(ctx, failure.ErrReleased, "")
}

var errReleasedByClose = fmt.Errorf("%w: %w", failure.ErrReleased, core.ErrClosed)

// Close releases for a provider that is closed.
func (h *hold) Close(ctx context.Context) error {
	return h.release(ctx, errReleasedByClose, observe.Closed)
}

// release gives the lock back, and waits until a majority has confirmed that, or ctx ends. It locks mu.
func (h *hold) release(ctx context.Context, cause error, why observe.Reason) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	l, t := h.lock, h.lease
	if h.serves > 1 {
		if t.handOn() {
			return nil
		}
		defer l.Group.over(h)
	}
	now := l.set.Now()
	h.m.Check(now)
	if h.m.Phase != quorum.Held {
		if h.m.Reason == quorum.Revoked || h.m.Reason == quorum.Overdue { // its place was kept until now
			h.m.Hurry(now)
		}
		h.step()
		return h.err
	}
	l.set.Calls.Begun()
	defer l.set.Calls.Ended()
	t.close(cause, observe.Released, why) // before anybody else is let in
	h.m.End(quorum.Left, now)
	h.ends()
	if h.seats[0].drop() {
		return nil
	}
	for i := range h.seats {
		h.seats[i].err = nil
	}
	h.left.Store(false)
	defer h.left.Store(true)
	h.proceed(context.Background())
	return t.removed(ctx, now.Mono, why == observe.Closed)
}

// removed waits until a majority has nothing of the hold any more. It gives up mu meanwhile.
func (t *Lease) removed(ctx context.Context, began quorum.Time, closing bool) error {
	h, l := t.of, t.of.lock
	gone := func(i int) (bool, bool) { return !h.m.On[i].Stands(), h.m.On[i].Tries() > 1 }
	got := t.majority(ctx, began, gone)
	silence := l.set.ErrNoAnswer
	if !closing {
		silence = cmp.Or(ctx.Err(), silence)
	}
	if got == open && !l.set.Calls.IsClosed() { // an answer may be on its way, or this process was too busy to read it
		moment, cancel := context.WithTimeout(context.Background(), min(l.soon(), time.Second))
		defer cancel()
		got = h.await(h.m.Quorum(), len(h.seats), moment.Done(), nil, gone)
	}
	if got == reached {
		return nil
	}
	return l.failed(h.failures(silence, func(r *quorum.Record) bool { return got == open && r.Stands() }))
}

// majority is [monitor.await] for a holder's call, until ctx ends or the nodes have been silent for too long since it began. A queue
// in this process is no silence of a node. It gives up mu meanwhile.
func (t *Lease) majority(ctx context.Context, began quorum.Time, says func(i int) (done, failed bool)) outcome {
	h, set := t.of, t.of.lock.set
	for from := began; ; began = from {
		late, stop := context.WithTimeout(set.Silence(), max(set.Opt.Window(), cluster.SilentAfter)-set.Since(began))
		got := h.await(h.m.Quorum(), len(h.seats), late.Done(), ctx.Done(), says)
		stop()
		for i, n := range h.lock.nodes {
			if done, _ := says(i); !done {
				from = max(from, n.Backlog.Crowded.Load())
			}
		}
		if got != open || ctx.Err() != nil || from == began {
			return got
		}
	}
}
