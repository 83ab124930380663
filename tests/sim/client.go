package sim

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/core"
)

// A Client stands for a process that uses the library. Its methods are safe for concurrent use.
type Client struct {
	Index int
	Clock *Clock

	// These settings of the process's Redis client are chosen at random. Change them only before the first call.
	ReadTimeout   time.Duration // how long a call waits for a reply
	HonorsContext bool          // whether a call also returns when its context ends

	cluster *Cluster
	links   []*Link
	running gate // closed while the client is paused
	killed  atomic.Bool

	mu             sync.Mutex
	clockStoppedAt time.Time // zero while the clock runs
}

func newClient(cluster *Cluster, index int) *Client {
	rng := cluster.newSource().next()
	c := &Client{
		Index: index, Clock: cluster.newClock(), cluster: cluster,
		ReadTimeout: between(rng, time.Second, 5*time.Second), HonorsContext: rng.IntN(2) == 0,
	}
	for _, node := range cluster.Nodes {
		l := &Link{client: c, cluster: cluster, source: cluster.newSource()}
		l.Move(node)
		l.SetLatency(minLatency, cluster.config.MaxLatency)
		c.links = append(c.links, l)
	}
	return c
}

func (c *Client) String() string { return fmt.Sprintf("client-%d", c.Index) }

// Link returns the client's link to the node with the given index.
func (c *Client) Link(node int) *Link { return c.links[node] }

// Nodes returns the client's link to each node, as the nodes argument of redlatch.New.
func (c *Client) Nodes() []core.Scripter {
	nodes := make([]core.Scripter, len(c.links))
	for i, l := range c.links {
		nodes[i] = l
	}
	return nodes
}

// Pause keeps the client from sending and receiving until Resume is called. If stopClock is set, the client's
// wall clock stops too. Its timers keep running, because testing/synctest cannot suspend individual goroutines.
func (c *Client) Pause(stopClock bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.running.close() {
		return
	}

	c.cluster.record(ClientPaused, c)
	if stopClock {
		c.clockStoppedAt = time.Now()
		c.Clock.SetRate(0)
	}
}

// Resume ends a pause. A clock that was stopped catches up at once.
func (c *Client) Resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.clockStoppedAt.IsZero() {
		c.Clock.SetRate(1)
		c.Clock.Step(time.Since(c.clockStoppedAt))
		c.clockStoppedAt = time.Time{}
	}
	c.running.open()
}

// Step moves the client's wall clock by d.
func (c *Client) Step(d time.Duration) {
	c.cluster.record(ClientClockStepped, c)
	c.Clock.Step(d)
}

// Kill keeps the client from ever sending or receiving again. What it has already sent still arrives. Its
// goroutines keep running until the test ends them.
func (c *Client) Kill() {
	if !c.killed.Swap(true) {
		c.cluster.record(ClientKilled, c)
	}
}

// Killed reports whether Kill has been called.
func (c *Client) Killed() bool { return c.killed.Load() }
