package core

import (
	"fmt"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
)

// health is what recent calls have shown about a node. It informs timeouts, error messages and
// events, but never keeps a call from being sent.
type health struct {
	node *node

	mu          sync.Mutex
	roundTrip   time.Duration // smoothed, as SRTT in RFC 6298; 0 before the first reply
	variation   time.Duration // RTTVAR in RFC 6298
	silentSince time.Time     // when the first batch since the last response was sent; zero if none was
	lastSuccess time.Time
	lastError   error     // nil if the node has worked since its last failure
	downSince   time.Time // when NodeDown was emitted; zero if NodeUp has been emitted since
}

func (h *health) recordSend(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.silentSince.IsZero() {
		h.silentSince = now
	}
}

// unresponsiveFor returns how long the node has owed a response.
func (h *health) unresponsiveFor() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.silentSince.IsZero() {
		return 0
	}
	return time.Since(h.silentSince)
}

// recordResponse records that the node answered a batch after the given time.
func (h *health) recordResponse(resp response, took time.Duration) {
	h.mu.Lock()
	h.silentSince = time.Time{}
	if h.roundTrip == 0 {
		h.roundTrip, h.variation = took, took/2
	} else {
		h.variation += ((h.roundTrip - took).Abs() - h.variation) / 4
		h.roundTrip += (took - h.roundTrip) / 8
	}
	h.mu.Unlock()

	for _, reply := range resp.replies {
		if err, isError := reply.(error); isError && affectsWholeNode(err) {
			h.recordFailure(err)
			return
		}
	}
	if resp.replicationErr != nil {
		h.recordFailure(resp.replicationErr)
		return
	}
	h.recordSuccess()
}

// affectsWholeNode reports whether an error reply is about the server rather than about one lock.
func affectsWholeNode(err error) bool {
	return !isUnrecoverable(err) && !failure.SlotMigrating(err) && !failure.HasCode(err, "GUARDED")
}

func (h *health) recordSuccess() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastSuccess, h.lastError = time.Now(), nil

	if n := h.node; !h.downSince.IsZero() {
		n.client.events.EmitAlways(n.event(observe.Event{Kind: observe.NodeUp, Took: time.Since(h.downSince)}))
		h.downSince = time.Time{}
	}
}

// recordNoResponse records that a batch sent at the given time got no response. That says nothing about
// the present if a later batch has succeeded.
func (h *health) recordNoResponse(err error, sentAt time.Time) {
	h.mu.Lock()
	outdated := h.lastSuccess.After(sentAt)
	h.mu.Unlock()

	if !outdated {
		h.recordFailure(err)
	}
}

func (h *health) recordFailure(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastError = err

	n := h.node
	if h.downSince.IsZero() && n.client.events.Emit(n.event(observe.Event{Kind: observe.NodeDown, Err: err})) {
		h.downSince = time.Now()
	}
}

// failureSince returns the node's failure if it has not worked since start, and nil otherwise.
func (h *health) failureSince(start time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.lastError != nil:
		return h.lastError
	case h.lastSuccess.After(start):
		return nil
	default:
		return timeoutError(time.Since(start))
	}
}

func timeoutError(after time.Duration) error {
	return fmt.Errorf("%w within %v", ErrTimeout, after.Round(time.Millisecond))
}

func (h *health) smoothedRoundTrip() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.roundTrip
}

// retransmissionTimeout returns how long to wait for a reply before sending a batch again. It follows
// RFC 6298, with an upper limit that leaves time for two retransmissions before a call times out.
func (h *health) retransmissionTimeout() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()

	client := h.node.client
	timeout := client.opts.Timeout / 3
	if h.roundTrip != 0 {
		timeout = min(timeout, h.roundTrip+4*h.variation)
	}
	return max(timeout, tuning.MinRetransmissionTimeout) + client.replicaTimeout()
}

// event fills in which node e is about.
func (n *node) event(e observe.Event) observe.Event {
	e.Node = n.index
	if n.client.events != nil {
		e.Addr = n.addr()
	}
	return e
}
