package sim

import (
	"cmp"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/tests/interpreter"
)

// minLatency is the shortest one-way delay of a link.
const minLatency = 100 * time.Microsecond

// Config describes a cluster.
type Config struct {
	Seed           uint64 // determines all delays, faults and clock offsets
	Nodes, Clients int

	// MaxLatency bounds the one-way delay of the links. The default is 1 ms.
	MaxLatency time.Duration

	// ClockSkew is how far the wall clock of each node and client may be off at the start, in either direction.
	// By default they all agree.
	ClockSkew time.Duration

	// Lua, if not nil, runs the nodes' scripts in place of the embedded Lua 5.1. The nodes then cache no scripts.
	Lua *interpreter.Interpreter

	// Log, if not nil, receives a line for each script and each fault.
	Log io.Writer
}

// A Cluster is a set of independent nodes, the clients that use them, and the links in between. It must be
// created and used inside one testing/synctest bubble.
type Cluster struct {
	Nodes   []*Node
	Clients []*Client // must not be read concurrently with AddClient

	config  Config
	stats   *Stats
	faults  atomic.Pointer[Faults]
	sources atomic.Uint64 // how many random sources have been created

	mu sync.Mutex // serializes AddClient and writes to the log
}

// New starts a cluster, which counts what happens in stats.
func New(config Config, stats *Stats) *Cluster {
	config.MaxLatency = cmp.Or(config.MaxLatency, time.Millisecond)

	c := &Cluster{config: config, stats: stats}
	c.SetFaults(nil)
	for i := range config.Nodes {
		c.Nodes = append(c.Nodes, newNode(c, i))
	}
	for range config.Clients {
		c.AddClient()
	}
	return c
}

// AddClient adds a client with a link to each node.
func (c *Cluster) AddClient() *Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	client := newClient(c, len(c.Clients))
	c.Clients = append(c.Clients, client)
	return client
}

// SetFaults sets the probabilities of faults for all later calls and messages. nil turns them off.
func (c *Cluster) SetFaults(f *Faults) { c.faults.Store(cmp.Or(f, &Faults{})) }

// Heal ends the faults of all nodes, links and clients, but not those of SetFaults. Killed clients stay dead.
func (c *Cluster) Heal() {
	for _, n := range c.Nodes {
		n.Resume()
		n.Restart(0)
		for fault := range rejections {
			n.StopRejecting(fault)
		}
	}
	for _, client := range c.Clients {
		client.Resume()
		for _, l := range client.links {
			l.Cut(false)
			l.CloseIdleConnections(0)
		}
	}
}

func (c *Cluster) newClock() *Clock {
	return NewClock(between(c.newSource().next(), -c.config.ClockSkew, c.config.ClockSkew), 1)
}

// record counts a fault that has affected the given node, link or client.
func (c *Cluster) record(f Fault, target fmt.Stringer) {
	c.stats.Count(f)
	c.logf("%v: %s", target, f)
}

func (c *Cluster) logf(format string, args ...any) {
	if c.config.Log == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintln(c.config.Log, time.Now().UTC().Format("15:04:05.000000"), fmt.Sprintf(format, args...))
}
