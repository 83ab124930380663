package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/digest"
	"github.com/redlatch/redlatch/redlatchtest/simserver"
)

// A ReplyError is an error reply, with the text that the server sent.
type ReplyError = simserver.Error

// A Node is a Redis server with its own clock. Its methods are safe for concurrent use.
type Node struct {
	Index int
	Clock *Clock

	cluster *Cluster
	running gate

	mu            sync.Mutex
	server        *simserver.Server
	sources       map[string]string // by digest; the script cache if Config.Lua runs the scripts
	down          bool
	isInCluster   bool
	incarnation   int // changes with each crash, which breaks all connections
	loadingUntil  time.Time
	rejecting     map[Fault]bool // the value is true once a call has been rejected
	script        scriptState    // of the script that is running
	scriptErrors  []error
	longestScript int // see TakeLongestScript
	subscriptions []*subscription

	saved          snapshot // see Save
	replicationLag time.Duration
	unreplicated   []snapshot // the data before each script whose writes have not reached the replica
}

func newNode(cluster *Cluster, index int) *Node {
	n := &Node{Index: index, Clock: cluster.newClock(), cluster: cluster, rejecting: map[Fault]bool{}}
	n.startEmptyLocked()
	return n
}

func (n *Node) startEmptyLocked() {
	n.server, n.sources = simserver.New(n.Clock.Now), map[string]string{}
	n.server.Publish, n.server.Refuse = n.publishLocked, n.interceptLocked

	id := fmt.Sprintf("a%04x%08x", n.Index, n.incarnation)
	n.server.Identity = simserver.Identity{RunID: id, ReplicationID: id, IsInCluster: n.isInCluster}
}

// JoinCluster makes the node report that it is a shard of a Redis Cluster.
func (n *Node) JoinCluster() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isInCluster, n.server.Identity.IsInCluster = true, true
}

func (n *Node) String() string { return fmt.Sprintf("node-%d", n.Index) }

func (n *Node) connect() (conn connection, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return connection{node: n, incarnation: n.incarnation}, !n.down
}

// Identity returns what INFO says about the node's identity.
func (n *Node) Identity() simserver.Identity {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.server.Identity
}

// runScript returns the reply to a call, which may be a ReplyError. It returns an error if the connection has
// been broken.
func (n *Node) runScript(conn connection, call core.Call) (reply any, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down || conn.incarnation != n.incarnation {
		return nil, errReset
	}

	n.script = scriptState{running: true}
	defer func() { n.script = scriptState{} }()
	if rejection := n.rejectCallLocked(call.Keys); rejection != "" {
		return rejection, nil
	}

	n.cluster.stats.Scripts.Add(1)
	head := []string{call.Command, call.Script, strconv.Itoa(len(call.Keys))}
	reply = n.doLocked(slices.Concat(head, call.Keys, call.Args)...)
	if err, failed := reply.(ReplyError); failed && !n.script.rejected && runtimeError.MatchString(string(err)) {
		n.scriptErrors = append(n.scriptErrors, err)
	}
	return reply, nil
}

// doLocked runs a command, and returns its reply.
func (n *Node) doLocked(command ...string) any {
	lua := n.cluster.config.Lua
	if lua == nil || !strings.HasPrefix(command[0], "EVAL") {
		return n.server.Do(command...)
	}

	source, keysAndArgs := command[1], command[3:]
	if command[0] == "EVAL" {
		n.sources[digest.Of(source)] = source
	} else if source = n.sources[source]; source == "" {
		return n.server.Do(command...) // NOSCRIPT
	}

	numKeys, _ := strconv.Atoi(command[2])
	reply := lua.Eval(source, keysAndArgs[:numKeys], keysAndArgs[numKeys:], n.server.Do)
	if err, failed := reply.(error); failed {
		return ReplyError(err.Error())
	}
	return reply
}

// runtimeError matches the errors of Lua and of commands, as opposed to those that a script returns on purpose.
var runtimeError = regexp.MustCompile(`^(ERR|WRONGTYPE) `)

// ScriptErrors returns the runtime errors of the scripts that the node has run, other than those that a fault
// caused. Clients may never see them, because a majority of the other nodes can hide them.
func (n *Node) ScriptErrors() []error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.scriptErrors)
}

// TakeLongestScript returns the most commands that one script has run since the previous call.
func (n *Node) TakeLongestScript() (commands int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	commands, n.longestScript = n.longestScript, 0
	return commands
}

// ScriptName returns the name in the header of a script's last file, such as "acquire" for "-- acquire.lua: ".
func ScriptName(source string) string {
	header, _, _ := strings.CutLast(source, ".lua: ")
	_, name, _ := strings.CutLast(header, "-- ")
	return name
}

var scriptNames sync.Map // by SHA-1 digest

// calledScript returns the name of a call's script. For EVALSHA, it returns "" unless it has seen the source.
func calledScript(call core.Call) string {
	if call.Command == "EVALSHA" {
		name, _ := scriptNames.Load(call.Script)
		text, _ := name.(string)
		return text
	}

	name := ScriptName(call.Script)
	scriptNames.Store(digest.Of(call.Script), name)
	return name
}

// Command runs a command on the node's data at once, regardless of any faults. The reply is an int, a string,
// nil, or a []any.
func (n *Node) Command(args ...string) (any, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch reply := n.doLocked(args...).(type) {
	case error:
		return nil, reply
	case int64:
		return int(reply), nil
	default:
		return reply, nil
	}
}

// Keys returns the node's keys in sorted order.
func (n *Node) Keys() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.server.Sync()
	return n.server.Keys()
}

// Pause makes the node hang. It still accepts calls, and runs them in random order when it resumes.
func (n *Node) Pause() {
	if n.running.close() {
		n.cluster.record(NodePaused, n)
	}
}

// Resume ends a pause.
func (n *Node) Resume() { n.running.open() }

// Step moves the node's clock by d.
func (n *Node) Step(d time.Duration) {
	n.cluster.record(NodeClockStepped, n)
	n.Clock.Step(d)
}

// SetRate makes the node's clock advance by rate seconds per second.
func (n *Node) SetRate(rate float64) {
	n.cluster.record(NodeClockDrifted, n)
	n.Clock.SetRate(rate)
}
