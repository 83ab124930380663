package core

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redlatch/redlatch/internal/failure"
)

// Every error from a lock wraps one of these, a context's error, or a [NodeError].
var (
	// ErrNotAcquired means that another client holds the lock or is ahead in its queue. If too many
	// nodes fail to tell, the error wraps a [NodeError] for each of them instead, so a handler can
	// answer 409 in one case and 503 in the other. If the call ended because its context did, the
	// error also wraps the context's error.
	ErrNotAcquired = errors.New("held or awaited by another client")

	// ErrLost means that mutual exclusion could no longer be guaranteed before the lease was
	// released. The error that wraps it gives the reason.
	ErrLost = errors.New("lease lost")

	// ErrRevoked accompanies ErrLost when an operator has revoked the lease. Other clients are kept
	// out until the holder calls Release or [Lease.ValidUntil] passes.
	ErrRevoked = errors.New("revoked by an operator")

	// ErrOverdue accompanies ErrLost when a lease reaches the limit set by [Lease.HoldAtMost]. Other
	// clients are kept out until the holder calls Release or [Lease.ValidUntil] passes.
	ErrOverdue = errors.New("maximum hold time reached")

	// ErrExpired accompanies ErrLost when the fixed TTL of a lease runs out; see [LockOptions].
	ErrExpired = errors.New("TTL expired")

	// ErrReleased is the cause of a lease's context after the lease has been released.
	ErrReleased = errors.New("lease released")

	// ErrNotRun accompanies the error of redlatch.Do or [Lease.Run] if, and only if, the function
	// was never called.
	ErrNotRun = errors.New("function was not run")

	// ErrDeadlock means that Lock would wait for a lease that its own context carries. See
	// [WithoutLeases].
	ErrDeadlock = errors.New("deadlock")

	// ErrInvalid means that the program is wrong: an option or argument is out of range, or the list
	// of nodes is unusable.
	ErrInvalid = errors.New("invalid configuration")

	// ErrClosed means that the provider has been closed or, inside a [NodeError], that the node's
	// Redis client has.
	ErrClosed = errors.New("closed")

	// ErrTimeout is wrapped by a [NodeError] when the node did not reply in time.
	ErrTimeout = errors.New("no reply")
)

// Adapters wrap these errors to report what their client's errors mean; see [Scripter].
var (
	// ErrNoScript means that the server has not cached the script. It is then sent in full.
	ErrNoScript = errors.New("script not cached")

	// ErrPoolExhausted means that the client had no free connection and did not wait for one. The
	// call is tried again until it times out.
	ErrPoolExhausted = errors.New("no free connection")
)

// errClientClosed is the reason that calls fail after Client.Close.
var errClientClosed = fmt.Errorf("the provider is %w", ErrClosed)

// A NodeError is the failure of one node. If several nodes fail, [errors.As] finds the first, and the
// message describes them all.
type NodeError struct {
	Node int    // the node's index in the order passed to the constructor
	Addr string // the node's address, or "" if it is unknown
	Err  error
}

func (e *NodeError) Error() string {
	if e.Addr == "" {
		return fmt.Sprintf("node %d: %v", e.Node, e.Err)
	}
	return fmt.Sprintf("node %d (%s): %v", e.Node, e.Addr, e.Err)
}

// Unwrap returns e.Err.
func (e *NodeError) Unwrap() error { return e.Err }

// Temporary reports whether the failure can end without intervention, as a restart or a failover
// does. A wrong password, a denied permission and a closed client are not temporary.
func (e *NodeError) Temporary() bool {
	return !isUnrecoverable(e.Err) && failure.Classify(e.Err) == failure.Transient
}

// isUnrecoverable reports whether err would persist even if an operator fixed the servers.
func isUnrecoverable(err error) bool {
	return errors.Is(err, ErrInvalid) || errors.Is(err, ErrClosed) || failure.Classify(err) == failure.Invalid
}

// invalidf returns an error that wraps ErrInvalid.
func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrInvalid, fmt.Errorf(format, args...))
}

var (
	// scriptLocation is what a server appends to an error that was raised inside a script.
	scriptLocation = regexp.MustCompile(` script: [0-9a-f]{40}, on @\w+:\d+\.?`)
	// scriptLine finds the line at which an error was raised, also in the format of Redis 6.
	scriptLine = regexp.MustCompile(`@user_script:(\d+)`)
	// commandOnLine finds the command that a line of Lua sends.
	commandOnLine = regexp.MustCompile(`redis\.call\('(\w+)'`)
)

// explain adds to an error reply what the user needs in order to act on it.
func explain(err error, c *call) error {
	reply := failure.Reply(err)
	message := scriptLocation.ReplaceAllString(err.Error(), "")

	switch {
	case failure.HasCode(err, "GUARDMISMATCH"):
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	case failure.HasCode(err, "WRONGTYPE"):
		message += fmt.Sprintf(" (another program or another kind of lock uses one of the keys %q)", c.keys)
	case failure.HasCode(err, "NOPERM"), strings.Contains(reply, "ACL"), strings.Contains(reply, "user executing"):
		// Redis does not say which key it denied, and before version 7.2 not which command of a script.
		commands := append([]string{"EVAL", "EVALSHA"}, failedCommands(err, c.script)...)
		message += fmt.Sprintf(" (the call needs the commands %s and the keys %q; see docs/running.md)",
			strings.Join(commands, ", "), c.keys)
	}
	return failure.WithMessage(err, message)
}

// failedCommands returns the commands on the line of the script that an error reply points to.
func failedCommands(err error, script *Script) (commands []string) {
	location := scriptLine.FindStringSubmatch(err.Error())
	if location == nil {
		return nil
	}
	lines := strings.Split(script.source, "\n")
	line, _ := strconv.Atoi(location[1])
	if line < 1 || line > len(lines) {
		return nil
	}
	for _, match := range commandOnLine.FindAllStringSubmatch(lines[line-1], -1) {
		commands = append(commands, match[1])
	}
	return slices.Compact(commands)
}
