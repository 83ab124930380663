package core

import "time"

// Status is a node's verdict on a request. The values match those in lua/prelude.lua.
type Status int

const (
	Failed  Status = iota - 1 // the node did not reply, or replied with an error
	Refused                   // the acquisition does not hold the lock and is not queued
	OK                        // the acquisition holds the lock, or held it until this release
	Queued                    // the acquisition is waiting in the node's queue

	// revoked means that an operator has revoked the lock. The lease is ended, and algorithms see Refused.
	revoked
)

// A Reply is one node's response to a request of an [Acquisition].
type Reply struct {
	Node   int
	Status Status
	Err    *NodeError // set if Status is Failed
	SentAt Instant    // when the request was sent; the node ran it no earlier

	// Set if Acquire returned OK.
	Token int64 // the last of the tokens that the node issued
	Slot  int   // -1 if the kind has no slots

	// Set if Status is Queued.
	Ticket     int64         // determines the order of the queue
	Position   int           // 1 for the first waiter
	NextExpiry time.Duration // until the first holder expires; negative if that is unknown
	wasQueued  bool          // the node already had the queue entry
}

// decode turns the result of a script into a reply.
func (n *node) decode(r result) Reply {
	failed := func(err error) Reply { return Reply{Node: n.index, Status: Failed, Err: n.wrap(err)} }
	if r.err != nil {
		return failed(r.err)
	}

	fields, count := integers(r.value)
	reply := Reply{Node: n.index, Status: Status(fields[0]), SentAt: r.sentAt, Slot: -1}
	switch {
	case count == 0, reply.Status < Refused, reply.Status > revoked:
		return failed(unexpectedReply(r.value))
	case reply.Status == OK && r.replicationErr != nil:
		return failed(r.replicationErr)
	case reply.Status == OK:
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

func unexpectedReply(value any) error {
	return invalidf("unexpected reply %#v; check the adapter with package conformance", value)
}
