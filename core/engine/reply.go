package engine

import (
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/replies"
)

// Status is a node's verdict on a request. The values match those in lua/prelude.lua.
type Status int

const (
	Failed  Status = iota - 1 // the node did not reply, or replied with an error
	Refused                   // the acquisition does not hold the lock and is not queued
	OK                        // the acquisition holds the lock, or held it until this release
	Queued                    // the acquisition is waiting in the node's queue

	// revoked means that an operator has revoked the lock. The lease is ended, and algorithms see Refused from
	// Extend and OK from Check.
	revoked

	// unfinished means that an Acquire call has to be sent again. Algorithms never see it.
	unfinished
)

// A Reply is one node's response to a request of an [Acquisition].
type Reply struct {
	Node   int
	Status Status
	Err    *core.NodeError // set if Status is Failed
	SentAt Instant         // when the request was sent; the node ran it no earlier

	// GraceLeft is set if Acquire has failed because of the node's grace period, and says how long that still lasts.
	GraceLeft time.Duration

	isHolder bool // the script replied OK, whether or not enough replicas have acknowledged it

	// Set if Acquire returned OK.
	Token int64 // the last of the tokens that the node issued
	Slot  int   // -1 if the kind has no slots

	// Set if Status is Queued.
	Ticket     int64         // determines the order of the queue
	Position   int           // 1 for the first waiter
	NextExpiry time.Duration // until the first holder expires; negative if that is unknown, or left to the first waiter
	wasQueued  bool          // the node already had the queue entry

	obstacle obstacle // set if Acquire was refused or queued; see [Resource.Refusal]
}

// decode turns the result of a script into a reply.
func (n *node) decode(r transport.Result) Reply {
	failed := func(err error) Reply { return Reply{Node: n.index, Status: Failed, Err: n.Wrap(err)} }
	if r.Err != nil {
		return failed(r.Err)
	}

	value, obstacle := cutObstacle(r.Value)
	fields, count := integers(value)
	reply := Reply{Node: n.index, Status: Status(fields[0]), SentAt: r.SentAt, Slot: -1, obstacle: obstacle}
	switch {
	case count == 0, reply.Status < Refused, reply.Status > unfinished:
		return failed(transport.UnexpectedReply(r.Value))
	case reply.Status == OK && r.ReplicationErr != nil:
		reply = failed(r.ReplicationErr)
		reply.isHolder = true
	case reply.Status == OK:
		reply.isHolder = true
		reply.Token = fields[1]
		if count > 2 {
			reply.Slot = int(fields[2])
		}
	case reply.Status == Queued:
		reply.Ticket, reply.Position = fields[1], int(fields[2])
		reply.NextExpiry, reply.wasQueued = time.Duration(fields[3])*time.Millisecond, fields[4] == 1
	}
	return reply
}

// discount returns the reply that an algorithm sees in place of one that a node has sent in its grace period. A grant
// stays on the node, so an attempt after the period gets it. A refusal may be due to such a grant, so it fails too.
func (n *node) discount(reply Reply, grace *transport.GracePeriodError) Reply {
	if isError := reply.Status == Failed && !reply.isHolder; isError {
		return reply
	}
	return Reply{Node: n.index, Status: Failed, Err: n.Wrap(grace), GraceLeft: grace.Remaining}
}

// An obstacle is the holder or waiter that a node names when it does not grant a lock.
type obstacle struct {
	name    string    // an ID, perhaps with a prefix such as "revoked:", or any value of another library; "" if unknown
	expires time.Time // in the past if it never does
}

// cutObstacle splits off the obstacle that a reply of lua/acquire.lua may end with.
func cutObstacle(value any) (rest any, o obstacle) {
	array, _ := value.([]any)
	if len(array) < 2 {
		return value, obstacle{}
	}
	last, isNested := array[len(array)-1].([]any)
	if !isNested {
		return value, obstacle{}
	}

	var name string
	var millisLeft int64
	if !replies.Unpack(last, &name, &millisLeft) {
		return value, obstacle{}
	}
	return array[:len(array)-1], obstacle{name, time.Now().Add(time.Duration(millisLeft) * time.Millisecond)}
}

// integers unpacks a reply that is an integer or a short array of integers. For any other reply, count
// is 0.
func integers(value any) (fields [5]int64, count int) {
	array, isArray := value.([]any)
	if !isArray {
		array = []any{value}
	}
	if len(array) > len(fields) {
		return fields, 0
	}
	for i, element := range array {
		var isInteger bool
		if fields[i], isInteger = element.(int64); !isInteger {
			return fields, 0
		}
	}
	return fields, len(array)
}
