package engine

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/script"
)

// A Group is the node set of a provider, with the callers of this process that wait for its locks.
type Group struct {
	set   *cluster.Set
	label string // what its ids end with
	all   *panel
	first *panel       // of the first node alone
	heard atomic.Int64 // when the last message came

	mu    sync.Mutex
	lines map[string]*line
	holds map[string]*hold // that wait in the nodes' lines, by id
}

// New returns a group of one node or more.
func New(nodes []core.Scripter, opt cluster.Options) *Group {
	g := &Group{lines: map[string]*line{}, holds: map[string]*hold{}}
	g.set = cluster.New(nodes, opt, g)
	if opt.Label != "-" {
		g.label = ":" + opt.Label
	}
	g.all, g.first = newPanel(g.set, g.set.Nodes), newPanel(g.set, g.set.Nodes[:1])
	return g
}

// Close ends waiting calls and releases every lease; see [cluster.Set.Close].
func (g *Group) Close() error { return g.set.Close() }

// Same reports whether other is of the same nodes.
func (g *Group) Same(other *Group) bool { return g.set.Same(other.set) }

// Hear takes the message that a ticket was called.
func (g *Group) Hear(message string) {
	id, got := script.Message(message)
	g.heard.Store(g.set.Mono())
	g.mu.Lock()
	h := g.holds[id]
	g.mu.Unlock()
	if h != nil {
		h.called(&got)
	}
}

// Rouse lets all waiters ask, since any of them may have been called.
func (g *Group) Rouse() {
	g.mu.Lock()
	all := slices.Collect(maps.Values(g.holds))
	g.mu.Unlock()
	for _, h := range all {
		h.called(nil)
	}
}

// enlist lets the nodes' messages reach a hold that waits; nil: none any more.
func (g *Group) enlist(id string, h *hold) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if h == nil {
		delete(g.holds, id)
	} else {
		g.holds[id] = h
	}
}

// tolerance, and four round trips, is how long after a call its message may come.
const tolerance = 50 * time.Millisecond

// expectCall renews a node's subscription if it hears nothing: a waiter was called there after since, and no message has
// come in the time that one takes.
func (g *Group) expectCall(n *cluster.Node, since quorum.Time) {
	if g.heard.Load() < since {
		time.AfterFunc(tolerance+4*n.Health.RoundTrip(), func() {
			if g.heard.Load() < since {
				n.Waiters.Deaf()
			}
		})
	}
}
