package cluster

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/script"
	"github.com/redlatch/redlatch/observe"
)

// health is what the answers of a node have shown. A call that fails marks the node as failing, and an answer ends that: nothing
// else is remembered of an outage.
type health struct {
	node     *Node
	failing  atomic.Bool           // the last answer was none
	slow     atomic.Bool           // it has not answered as soon as usual, nor anything since
	late     atomic.Bool           // its last answer took longer than usual
	Retrying atomic.Bool           // a release finds out whether the node is back, the others wait
	word     atomic.Pointer[error] // the last failure of the way to it, since the last answer
	heard    atomic.Int64          // a quorum.Time: when it last answered
	rtt      atomic.Int64          // ns, smoothed
	quickest atomic.Int64          // ns, the least of late
	offset   atomic.Int64          // us: the server's TIME less the set's; 0: not learnt
	learnt   atomic.Int64          // a quorum.Time: when offset was; 0: never
	roused   atomic.Int64          // a quorum.Time: when its waiters were, because it failed
	hurried  atomic.Int64          // a quorum.Time: when its retries were, because it answered again

	mu   sync.Mutex
	lost time.Time // when the observer was told that the node is failing; zero: it was not
}

// RoundTrip returns how long an answer takes, smoothed.
func (h *health) RoundTrip() time.Duration { return time.Duration(h.rtt.Load()) }

// patience is how long the node may take to answer, if it is as busy as usual.
func (h *health) patience() time.Duration {
	return 100*time.Millisecond + 4*time.Duration(h.rtt.Load())
}

// leastPause is the shortest pause before something that has failed is tried again: so short that a node that is back for two
// round trips is met.
func (h *health) leastPause() time.Duration { return max(2*time.Millisecond, h.RoundTrip()/2) }

// AnsweredSince reports whether the node has answered anything since then.
func (h *health) AnsweredSince(t quorum.Time) bool { return h.heard.Load() > t }

// Silence returns the failure of a node that does not answer: err, and what the client said last, if it has not reached the
// node since.
func (h *health) Silence(err error) error {
	if word := h.word.Load(); word != nil {
		return failure.Say(err.Error()+": "+(*word).Error(), err)
	}
	return err
}

// failed takes the error of a call that was sent then, and returns it as its caller is to see it.
func (h *health) failed(ctx *CallContext, sent quorum.Time, err error) error {
	if ctx.early && ctx.over() {
		h.slow.Store(true)
		return ErrSlow
	}
	var e net.Error
	timeout := errors.As(err, &e) && e.Timeout()
	ended := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	if word := err; !ended && failure.Reply(err) == "" {
		h.word.Store(&word)
	}
	// The deadline is ours, or the client's own. Some clients report both in the same way, or ours a moment
	// before the context does: neither must look like the user's.
	if (ended || timeout) && ctx.over() {
		err = h.Silence(h.node.set.ErrNoAnswer)
	} else if ended {
		err = errors.New("the client gave up: " + err.Error())
	}
	switch {
	case errors.Is(err, core.ErrInvalid) || failure.Of(err) == failure.Mistake || failure.Has(err, "GUARDED"): // it can be reached
		h.turn(nil)
	case timeout && h.AnsweredSince(sent): // a call from an outage that has ended says nothing of now
	case h.turn(err) && h.seldom(&h.roused):
		h.node.Waiters.to.Rouse() // the node cannot call them any more
	}
	return err
}

// learn takes from an answer how long the way is and what the server's clock says.
func (h *health) learn(sent quorum.Time, reply script.Reply) {
	now := h.node.set.Mono()
	if h.failing.Load() && h.turn(nil) && h.seldom(&h.hurried) { // not at once: the caller with the answer goes first
		h.node.set.Schedule.hurry(h.node, now+int64(h.leastPause()))
	}
	if h.slow.Load() || h.word.Load() != nil {
		h.slow.Store(false)
		h.word.Store(nil)
	}
	h.heard.Store(now)
	rtt, old := now-sent, h.rtt.Load()
	if old == 0 {
		old = rtt
	}
	usual := min(rtt, 4*old+int64(time.Millisecond)) // one answer after a pause of seconds says nothing of the next
	h.rtt.Store(old + (usual-old)/8)
	h.late.Store(time.Duration(rtt) > h.patience())
	if least := h.quickest.Load(); least == 0 || rtt < least {
		h.quickest.Store(rtt)
	} else {
		h.quickest.Store(least + least>>14 + 1) // the way may have become longer
	}
	if middle := sent + rtt/2; len(reply) > 1 { // one number alone is no time
		h.offset.Store(reply.Time() - middle/1000)
		h.learnt.Store(middle)
	}
}

// seldom reports whether a second has passed since the last time. A node may fail and answer in turns, as a cluster does of
// which one server is down.
func (h *health) seldom(last *atomic.Int64) bool {
	then, now := last.Load(), h.node.set.Mono()
	return now-then >= int64(time.Second) && last.CompareAndSwap(then, now)
}

// turn notes that the node fails, or with nil that it answers, and reports whether that is new. The observer is told.
func (h *health) turn(err error) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failing.Swap(err != nil) == (err != nil) {
		return false
	}
	if err != nil && !h.node.set.Calls.IsClosed() && h.node.Tell(observe.Event{Kind: observe.NodeLost, Err: err}, false) { // Close ends calls
		h.lost = time.Now()
	} else if err == nil && !h.lost.IsZero() {
		h.node.Tell(observe.Event{Kind: observe.NodeFound, Took: time.Since(h.lost)}, true)
		h.lost = time.Time{}
	}
	return true
}
