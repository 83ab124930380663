package sim

import (
	"context"
	"slices"
	"time"

	"github.com/redlatch/redlatch/internal/backoff"
)

// A subscription is a connection on which a client listens to one channel. The node's mutex guards it.
type subscription struct {
	link     *Link
	channel  string
	messages chan message
	fail     context.CancelCauseFunc // breaks the connection

	silentFrom time.Time // when it stops delivering messages; zero for never
	silencedBy Fault     // why; cleared once the fault has been counted
}

type message struct {
	payload   string
	arrivesAt time.Time
}

// maxPendingMessages is how many messages may be on their way to a subscriber. If there are more, the node
// closes the connection, as Redis does when it reaches client-output-buffer-limit.
const maxPendingMessages = 256

// Subscribe implements [core.Subscriber].
func (l *Link) Subscribe(ctx context.Context, channel string, ready func(), deliver func(message string)) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	rng := l.source.next()

	// travel lets a packet cross the link, and reports whether it has arrived.
	travel := func(latency time.Duration) bool {
		awake := backoff.Sleep(ctx, latency) && l.client.running.pass(ctx, rng) == nil
		return awake && !l.isCut() && !l.client.Killed()
	}

	s := &subscription{link: l, channel: channel, messages: make(chan message, maxPendingMessages), fail: fail}
	if rng.Float64() < l.cluster.faults.Load().SubscriptionHung {
		s.silentFrom, s.silencedBy = time.Now().Add(between(rng, 0, 30*time.Second)), SubscriptionHung
	}

	if !travel(l.latency(rng)) {
		backoff.Sleep(ctx, l.client.ReadTimeout)
		fail(errTimeout)
		return context.Cause(ctx)
	}
	node := l.node.Load()
	if !node.subscribe(s) {
		return errRefused
	}
	defer node.unsubscribe(s)
	if travel(l.latency(rng)) {
		ready()
	}

	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case m := <-s.messages:
			if travel(time.Until(m.arrivesAt)) {
				deliver(m.payload)
			}
		}
	}
}

// subscribe returns false if the node is down.
func (n *Node) subscribe(s *subscription) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.down {
		n.subscriptions = append(n.subscriptions, s)
	}
	return !n.down
}

func (n *Node) unsubscribe(s *subscription) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.subscriptions = slices.DeleteFunc(n.subscriptions, func(other *subscription) bool { return other == s })
}

// Subscriptions returns the number of the node's subscriptions.
func (n *Node) Subscriptions() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.subscriptions)
}

// StrandSubscriptions makes the node's current subscriptions stop delivering messages, as if a failover had left
// them on the old primary. Later subscriptions work. The returned function breaks the stranded connections.
func (n *Node) StrandSubscriptions() (disconnect func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	stranded := slices.Clone(n.subscriptions)
	for _, s := range stranded {
		s.silentFrom, s.silencedBy = time.Now(), SubscriptionStranded
	}

	return func() {
		for _, s := range stranded {
			s.fail(errReset)
		}
	}
}

// publishLocked implements PUBLISH.
func (n *Node) publishLocked(channel, payload string) (receivers int) {
	for _, s := range n.subscriptions {
		if s.channel == channel {
			s.sendLocked(payload)
			receivers++
		}
	}
	return receivers
}

func (s *subscription) sendLocked(payload string) {
	l, cluster := s.link, s.link.cluster
	if !s.silentFrom.IsZero() && !time.Now().Before(s.silentFrom) {
		if s.silencedBy != "" {
			cluster.record(s.silencedBy, l)
			s.silencedBy = ""
		}
		return
	}

	rng, faults, copies := l.source.next(), cluster.faults.Load(), 1
	switch {
	case rng.Float64() < faults.MessageLost:
		cluster.record(MessageLost, l)
		copies = 0
	case rng.Float64() < faults.MessageRepeated:
		cluster.record(MessageRepeated, l)
		copies = 2
	}

	for range copies {
		select {
		case s.messages <- message{payload, time.Now().Add(l.latency(rng))}:
		default:
			s.fail(errReset)
		}
	}
}
