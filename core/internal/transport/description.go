package transport

import (
	"context"
	_ "embed"
	"math"
	"time"

	"github.com/redlatch/redlatch/internal/replies"
	"github.com/redlatch/redlatch/internal/tuning"
)

var (
	//go:embed describe.lua
	describeLua string

	describeScript = NewOptionalScript(describeLua, "return describeServer()")
)

// A description is what describe.lua says about a server. It is the zero value if the server cannot tell.
type description struct {
	id            string // the replication ID, which changes when a primary starts or is promoted
	runID         string // changes only when it starts
	predecessorID string // the ID of its former primary; empty unless it has been promoted
	isReplica     bool   // then id is that of its primary
	isInCluster   bool

	minAge        time.Duration
	isYounger     bool // it has certainly started after this client
	hasLoadedData bool // from a snapshot
	hadSnapshot   bool // even if all its keys had expired
	hasAOF        bool // it has found its append-only file
}

// parseDescription parses the result of describeServer.
//
// clientAge must have been read before the script was sent, or a new server might seem younger than the client.
func parseDescription(reply any, clientAge time.Duration) description {
	var d description
	var millis, keysLoaded, keysExpired, hasAOF, isReplica, isInCluster int64
	if !replies.Unpack(bytesToStrings(reply),
		&d.id, &d.runID, &d.predecessorID, &millis, &keysLoaded, &keysExpired, &hasAOF, &isReplica, &isInCluster) {
		return description{}
	}

	maxAge := time.Duration(millis) * time.Millisecond
	if maxAge < 0 { // its clock has been set back to before its start, so it cannot tell
		maxAge = math.MaxInt64
	}
	d.minAge = max(maxAge-time.Second, 0)
	d.isYounger = maxAge < clientAge
	d.hasLoadedData = keysLoaded > 0
	d.hadSnapshot = keysLoaded+keysExpired > 0
	d.hasAOF, d.isReplica, d.isInCluster = hasAOF == 1, isReplica == 1, isInCluster == 1
	return d
}

func (d description) wasPromoted() bool { return d.predecessorID != "" }

// hasJustRestarted reports whether the server has lately started, and probably not for the first time.
func (d description) hasJustRestarted() bool {
	return (d.hadSnapshot || d.isYounger) && d.minAge < tuning.MaxRecoveryTime
}

// mayBeRestartOf reports whether the server has started since s last answered. If the two have run side by side, they
// are different shards.
func (d description) mayBeRestartOf(s *server) bool {
	return d.hasJustRestarted() && d.minAge <= time.Since(s.answeredAt)
}

// continues reports whether the server is s with a new ID, and has followed no other primary since. The ID also changes
// when a primary gets its first replica, or aborts a failover.
func (d description) continues(s *server) bool {
	return d.runID == s.runID && (!d.wasPromoted() || d.predecessorID == s.id)
}

// CheckRestartedEmpty asks whether the server that has key has restarted without any data since the given time, or up
// to a second before it. It does not block, and calls done with the result, which is false if the server cannot tell.
func (n *Node) CheckRestartedEmpty(key string, since time.Time, done func(restartedEmpty bool)) {
	clientAge := time.Since(n.group.createdAt)
	c := &Call{Ctx: context.Background(), Script: describeScript, Keys: []string{key}}
	c.Done = func(res Result) {
		d := parseDescription(res.Value, clientAge)
		isEmpty := !d.hasLoadedData && !d.hasAOF
		startedSince := d.minAge < time.Since(since)
		done(isEmpty && d.isYounger && startedSince)
	}
	n.Send(RequestLane, c)
}
