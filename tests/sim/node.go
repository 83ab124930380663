package sim

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlatch/redlatch/redlatchtest/server"
)

// An answer is what a call came to.
type answer struct {
	replies []any
	err     error // of the connection
}

// A Node is one Redis server on a clock of its own. Its methods are safe for concurrent use.
type Node struct {
	Index int
	Clock *Clock
	// Deletes is the node's command that deletes a key if it has a value; "": it has none. Set it while no call is under way.
	Deletes string

	dice  Dice
	stats *Stats

	mu        sync.Mutex
	redis     *server.Server
	synced    time.Time // by the node's clock, when it was looked at
	down      bool
	epoch     int            // counts the starts: connections do not outlive one
	resumed   chan struct{}  // closed while the node is not paused
	loading   time.Time      // the bubble's time until which it answers LOADING
	troubles  map[Fault]bool // that it is in, and whether they have met something
	moved     bool           // the call that runs is served where the slot is being moved to
	wrote     bool           // the call that runs has
	subs      map[string][]*subscription
	snapshots *snapshots    // nil if the run never asks for one
	overhears func(message) // all that is published, with mu held; nil: nobody does
}

// A message is what a script published.
type message struct {
	channel, payload string
}

// newNode starts an empty node.
func newNode(index int, dice Dice, stats *Stats, clock *Clock) *Node {
	n := &Node{Index: index, Clock: clock, dice: dice, stats: stats, subs: map[string][]*subscription{}, troubles: map[Fault]bool{}}
	n.Deletes = deletions[dice.Named("deletes").N(len(deletions))]
	n.resumed = make(chan struct{})
	close(n.resumed)
	n.boot()
	return n
}

// boot makes a fresh, empty server.
func (n *Node) boot() {
	n.redis = server.New(n.Clock.Now)
	learn.Do(func() { learnCommands(n.redis) })
	n.redis.Publish, n.redis.Refuse = n.publish, n.refuseCommand
	n.sync()
}

// sync lets the node's time pass up to now.
func (n *Node) sync() {
	n.redis.Sync()
	n.synced = n.Clock.Now()
}

// publish sends a message on its way to the subscribers, n.mu held.
func (n *Node) publish(channel, payload string) int {
	n.stats.Published.Add(1)
	if strings.Contains(payload, "\n") {
		n.stats.Given.Add(1)
	}
	if n.overhears != nil {
		n.overhears(message{channel, payload})
	}
	for _, s := range n.subs[channel] {
		s.push(payload)
	}
	return len(n.subs[channel])
}

// epochNow is the connection that a call made now would use; ok is false if
// the node cannot be reached.
func (n *Node) epochNow() (epoch int, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.epoch, !n.down
}

// do executes a command that arrives on the connection of an epoch. A paused
// node executes it when it goes on, whether or not anybody still waits for it.
// d tells apart calls that become due at one instant.
func (n *Node) do(d Dice, epoch int, args []string) (reply any, err error) {
	for {
		n.mu.Lock()
		if n.down || n.epoch != epoch {
			n.mu.Unlock()
			return nil, errReset
		}
		select {
		case <-n.resumed:
			defer n.mu.Unlock()
			return n.serve(args), nil
		default:
		}
		resumed := n.resumed
		n.mu.Unlock()
		<-resumed
		time.Sleep(d.Named("resumed").Between(0, stagger))
	}
}

// serve runs a command, n.mu held.
func (n *Node) serve(args []string) any {
	if time.Now().Before(n.loading) {
		return ReplyError(passing[0])
	}
	n.sync()
	if text := n.refuseCall(args); text != "" {
		return ReplyError(text)
	}
	if n.snapshots != nil {
		n.snapshots.maybe(n.redis, n.synced)
	}
	n.wrote = false
	if isScript(args) {
		n.stats.Scripts.Add(1)
	}
	switch {
	case args[0] == n.Deletes:
		n.stats.Deletions.Add(1)
		return n.redis.Do("DELEX", args[1], "IFEQ", args[len(args)-1])
	case slices.Contains(deletions, args[0]):
		return ReplyError("ERR unknown command '" + args[0] + "'")
	case isScript(args) && len(args) == 5 && owner(args[4]) != args[4]: // drop.lua, which tells what the server has
		if reply := n.redis.Do(args...); reply != int64(1) {
			return reply
		}
		return int64(1 + slices.Index(deletions, n.Deletes))
	}
	return n.redis.Do(args...)
}

// deletions are the commands by which servers delete a key if it has a value, as drop.lua counts them.
var deletions = []string{"", "DELEX", "DELIFEQ"}

// Run runs EVAL or EVALSHA on the node at once, past all faults, and returns the
// integers that it replies with.
func (n *Node) Run(args ...string) ([]int64, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	reply := n.serve(args)
	if err, failed := reply.(error); failed {
		return nil, err
	}
	return integers(reply), nil
}

// Command runs one command on the node at once, past all faults, for tests and
// for looking at what a run left behind. The reply is an int, a string, nil or a slice of these.
func (n *Node) Command(args ...string) (any, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.redis.Refuse = nil
	defer func() { n.redis.Refuse = n.refuseCommand }()
	switch reply := n.redis.Do(args...).(type) {
	case error:
		return nil, reply
	case int64:
		return int(reply), nil
	default:
		return reply, nil
	}
}
