package sim

import (
	"math"
	"strings"
	"time"
)

// A foundKey is a key that may vanish.
type foundKey struct {
	node *Node
	name string
}

// Evict lets a key of a kind vanish from a node that is up, and tells whether there was
// one. Unless reckless is true, it takes only what the locks can spare: see spares.
func (c *Cluster) Evict(kind Fault, reckless bool) bool {
	defer c.stop()()
	var found []foundKey
	for _, n := range c.Nodes {
		if n.down {
			continue
		}
		for _, name := range n.redis.Keys() {
			if kindOf(name) == kind && (reckless || c.spares(n, name, kind)) {
				found = append(found, foundKey{n, name})
			}
		}
	}
	if len(found) == 0 {
		return false
	}
	k := found[c.Dice.Named("evicted").Of(uint64(time.Now().UnixNano())).N(len(found))]
	k.node.redis.Del(k.name)
	c.stats.Count(kind)
	return true
}

// kindOf is the fault that the loss of a key is; -1: a key that no lock needs.
func kindOf(name string) Fault {
	switch {
	case strings.HasPrefix(name, "probe:"):
		return -1
	case strings.HasSuffix(name, ":permits:line"):
		return SlotsEvicted
	case strings.HasSuffix(name, ":line"):
		return LineEvicted
	}
	return HoldEvicted
}

// spares tells whether the promises hold without a key, all nodes locked.
//
// A hold is needed where it is one of a majority. So each owner in it must be, for as long
// at least, on a majority of the other nodes: whatever ends a client has taken from the
// answers of this node so far, others bear them out.
//
// The counter in a line is needed until the clock, which is the floor of all tokens, has
// passed it by the second that a proposal may be behind. The waiters in it come again. Slots
// are not spared at all: without them permits are counted alike, but two can have one slot.
func (c *Cluster) spares(n *Node, name string, kind Fault) bool {
	if kind != HoldEvicted {
		line, _ := n.redis.SortedSet(name)
		return int64(line["token"]) < n.synced.Add(-time.Second).UnixMicro()
	}
	for owner, left := range n.owners(name) {
		if !c.onOthers(n, name, owner, left) {
			return false
		}
	}
	return true
}

// onOthers tells whether an owner's hold is on a majority of the other nodes, for so long at
// least, all nodes locked.
func (c *Cluster) onOthers(n *Node, name, owner string, left time.Duration) bool {
	others := 0
	for _, o := range c.Nodes {
		if has, is := o.owners(name)[owner]; is && o != n && has >= left {
			others++
		}
	}
	return others > len(c.Nodes)/2
}

// stop stops all nodes at this instant, until the returned function is called.
func (c *Cluster) stop() (goOn func()) {
	for _, n := range c.Nodes {
		n.mu.Lock()
		n.sync()
	}
	return func() {
		for _, n := range c.Nodes {
			n.mu.Unlock()
		}
	}
}

// owners are those whose holds are in a key, and for how long on the node's clock. A place that
// is kept for a called waiter is nobody's yet.
func (n *Node) owners(name string) map[string]time.Duration {
	left := map[string]time.Duration{}
	switch n.redis.Type(name) {
	case "string":
		if value, _ := n.redis.Get(name); !strings.HasPrefix(value, "called ") {
			left[owner(value)] = n.redis.TTL(name)
		}
	case "zset":
		scores, _ := n.redis.SortedSet(name)
		for owner, ends := range scores {
			ms, kept := math.Modf(ends)
			if d := time.UnixMilli(int64(ms)).Sub(n.synced); d > 0 && kept != 0.25 {
				left[owner] = d
			}
		}
	}
	return left
}
