package engine

import (
	"slices"
	"time"

	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/random"
	"github.com/redlatch/redlatch/internal/script"
)

// A panel is the nodes that decide about a lock: all of a set, or the first one about a semaphore's permits.
type panel struct {
	set   *cluster.Set
	nodes []*cluster.Node
	rules quorum.Rules
}

func newPanel(set *cluster.Set, nodes []*cluster.Node) *panel {
	p := &panel{set: set, nodes: nodes}
	p.rules = quorum.Rules{
		Nodes: len(nodes), Expiry: int64(set.Opt.Expiry), Drift: int64(cluster.Drift(set.Opt.Expiry)), Least: int64(set.Opt.MinValidity),
		Cadence: int64(set.Opt.ExtensionCadence), Window: int64(set.Opt.Window()),
		Moment: func() quorum.Time { return int64(p.trip(4 * time.Millisecond)) }, Soon: func() quorum.Time { return int64(p.soon()) },
		Sleep: p.sleep, Around: random.Around[quorum.Time],
	}
	return p
}

// run makes a call whose answer counts.
func (p *panel) run(n *cluster.Node, ctx *cluster.CallContext, c script.Call) (script.Reply, error) {
	if len(p.nodes) == 1 {
		return n.Run(ctx, c)
	}
	return n.RunVerified(ctx, c)
}

// way returns how long the answers of the nearest majority take, smoothed: nobody waits for the nodes that are further away. 0: so
// many have not answered yet.
func (p *panel) way() time.Duration {
	rtts := make([]time.Duration, 0, 8)
	for _, n := range p.nodes {
		if rtt := n.Health.RoundTrip(); rtt > 0 {
			rtts = append(rtts, rtt)
		}
	}
	if len(rtts) <= len(p.nodes)/2 {
		return 0
	}
	slices.Sort(rtts)
	return rtts[len(p.nodes)/2]
}

// trip returns how long a question and its answer usually take at most, beside so much.
func (p *panel) trip(least time.Duration) time.Duration { return least + 4*p.way() }

// soon returns the time in which a majority has answered, unless it is very busy.
func (p *panel) soon() time.Duration {
	if way := p.way(); way > 0 {
		return 100*time.Millisecond + 4*way
	}
	return time.Second // nobody knows how far they are
}

// Nodes keep a line for some minutes, so a waiter asks at least once a minute. If it cannot be called, and is the first or
// second in line, it asks within its claim time.
const (
	maxSleep  = time.Minute
	deafSleep = 200 * time.Millisecond
)

// sleep returns how long a waiter with that place in line does not ask a node, if nobody calls.
func (p *panel) sleep(place int) quorum.Time {
	opt := &p.set.Opt
	d := opt.MinBusyWait + random.Below(opt.MaxBusyWait-opt.MinBusyWait+1)
	// After one message a waiter asks all nodes.
	switch called := slices.ContainsFunc(p.nodes, func(n *cluster.Node) bool { return n.Waiters.Live.Load() }); {
	case place < 2 && !called:
		d = min(d, deafSleep)
	case place >= 2 && called: // it relies on that, and asks one of the nodes after each sleep
		return int64(min(d/4*time.Duration(min(4+place/2, 32)), maxSleep)) * int64(len(p.nodes))
	}
	return int64(min(d, maxSleep))
}
