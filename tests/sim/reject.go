package sim

import (
	"slices"
	"strings"
	"time"
)

const (
	errLoading  ReplyError = "LOADING Redis is loading the dataset in memory"
	errReadOnly ReplyError = "READONLY You can't write against a read only replica."
	errNonLocal ReplyError = "ERR Script attempted to access a non local key in a cluster node"
)

// transientErrors are the replies of the fault ErrorReply.
var transientErrors = []ReplyError{
	errLoading,
	errReadOnly,
	"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
	"CLUSTERDOWN The cluster is down",
}

var rejections = map[Fault]ReplyError{
	OutOfMemory:   "OOM command not allowed when used memory > 'maxmemory'.",
	DiskFailed:    "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk.",
	NodeDemoted:   errReadOnly,
	ServerBusy:    "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.",
	Unauthorized:  "WRONGPASS invalid username-password pair or user is disabled.",
	SlotMigrating: "TRYAGAIN Multiple keys request during rehashing of slot",
}

// These are the commands that the library's scripts may use and Redis flags as "denyoom", as otherwise "write",
// and as having no keys.
var (
	allocatingCommands = []string{"SET", "INCR", "HSET", "HSETNX", "HINCRBY", "ZADD"}
	otherWriteCommands = []string{"DEL", "UNLINK", "PEXPIRE", "PEXPIREAT", "HDEL", "ZREM", "ZREMRANGEBYSCORE"}
	keylessCommands    = []string{"TIME", "INFO", "PUBLISH", "SELECT"}
)

// scriptState is what a node knows about the script that it is running.
type scriptState struct {
	running    bool
	commands   int // how many it has run
	wrote      bool
	rejected   bool // a fault has made one of its commands fail
	redirected bool // it runs on the server to which the slot is being migrated
}

// StartRejecting puts the node into one of the states in which a server rejects calls, such as [OutOfMemory].
// The state survives crashes. StartRejecting returns false if the node is in that state already.
func (n *Node) StartRejecting(state Fault) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.isInLocked(state) {
		return false
	}
	n.rejecting[state] = false
	return true
}

// StopRejecting ends a state, if the node is in it.
func (n *Node) StopRejecting(state Fault) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.rejecting, state)
}

func (n *Node) isInLocked(state Fault) bool {
	_, ok := n.rejecting[state]
	return ok
}

// rejectLocked returns the error for the first of the given states that the node is in, or "". A state counts as
// a fault once it has caused an error.
func (n *Node) rejectLocked(states ...Fault) ReplyError {
	i := slices.IndexFunc(states, n.isInLocked)
	if i < 0 {
		return ""
	}

	state := states[i]
	if !n.rejecting[state] {
		n.rejecting[state] = true
		n.cluster.record(state, n)
	}
	n.script.rejected = true
	return rejections[state]
}

// rejectCallLocked returns the error with which the node replies instead of running a script, or "".
func (n *Node) rejectCallLocked(keys []string) ReplyError {
	if time.Now().Before(n.loadingUntil) {
		return errLoading
	}

	// During a migration, a call needs all its keys on one server. A single key that the source lacks is served
	// by the target.
	if n.isInLocked(SlotMigrating) {
		n.server.Sync()
		lacksKey := slices.ContainsFunc(keys, func(key string) bool { return !n.server.Exists(key) })
		if lacksKey && len(keys) > 1 {
			return n.rejectLocked(SlotMigrating)
		}
		n.script.redirected = lacksKey
	}
	return n.rejectLocked(Unauthorized, ServerBusy)
}

// interceptLocked is called before each command. It returns the error that the command gets instead of running,
// or "".
func (n *Node) interceptLocked(command []string) string {
	if !n.script.running {
		return ""
	}

	n.script.commands++
	n.longestScript = max(n.longestScript, n.script.commands)

	name := strings.ToUpper(command[0])
	mustBeLocal := n.isInLocked(SlotMigrating) && !n.script.redirected && !slices.Contains(keylessCommands, name)
	if mustBeLocal && !n.server.Exists(command[1]) {
		n.rejectLocked(SlotMigrating)
		return string(errNonLocal)
	}

	// To keep scripts atomic, Redis checks only the first write.
	allocates := slices.Contains(allocatingCommands, name)
	if n.script.wrote || !allocates && !slices.Contains(otherWriteCommands, name) {
		return ""
	}
	rejection := n.rejectLocked(NodeDemoted, DiskFailed)
	if rejection == "" && allocates {
		rejection = n.rejectLocked(OutOfMemory)
	}
	if rejection == "" {
		n.script.wrote = true
		n.beginWriteLocked()
	}
	return string(rejection)
}
