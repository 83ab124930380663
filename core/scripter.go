package core

import (
	"context"
	"time"
)

// A Scripter runs Lua scripts on one Redis deployment: a standalone server, a primary managed by
// Sentinel, or a Cluster. It is all that redlatch needs from a Redis client.
//
// Both methods send one command to the primary that serves keys[0], and are safe for concurrent use.
// There is at least one key, and all keys hash to the same cluster slot.
//
//   - Keys and arguments are sent byte for byte. The slices must not be modified.
//   - A reply is an int64, a string or []byte, or a []any of replies. It belongs to the caller.
//   - An error reply stays in the error chain with the server's text, starting with its code, as in
//     "LOADING Redis is loading the dataset in memory". So does a network error.
//   - NOSCRIPT is reported as [ErrNoScript], a closed client as [ErrClosed], and a pool that refuses
//     to wait for a free connection as [ErrPoolExhausted].
//   - The context is passed to the client. A call may outlive it, but must return eventually.
//
// A Scripter needs no timeouts or retries of its own. If its client does retry, that is harmless,
// because every script is safe to run twice. A panic is treated as the call's error.
//
// The other interfaces in this file are optional, and locks are equally safe without them. Package
// conformance tests all of these rules.
type Scripter interface {
	// EvalSha runs the cached script with the given SHA-1 digest.
	EvalSha(ctx context.Context, sha1 string, keys, args []string) (any, error)

	// Eval runs a script from its source, which the server then caches.
	Eval(ctx context.Context, source string, keys, args []string) (any, error)
}

// A Call is one script invocation in a pipeline.
type Call struct {
	Command string // "EVALSHA" or "EVAL"
	Script  string // the digest or the source
	Keys    []string
	Args    []string
}

// A Pipeliner is a [Scripter] that can send several calls in one round trip. It makes concurrent
// locking several times faster.
type Pipeliner interface {
	// Route names the server that has key, and must not block. Only calls with the same route share
	// a pipeline, so that a hung server delays only its own keys. A client with one server returns
	// "" and true. If ok is false, the call is sent by itself through EvalSha or Eval.
	Route(key string) (server string, ok bool)

	// Pipeline sends one or more calls and returns a reply for each, in order. If the server answers
	// a call with an error, that call's reply is the error that EvalSha would have returned. Any
	// other failure is returned as err, and then any of the calls may have run.
	Pipeline(ctx context.Context, calls []Call) (replies []any, err error)
}

// PipelineOne sends a single call as a pipeline. A [Pipeliner] should implement EvalSha and Eval with it: a
// client's hooks may rewrite keys differently in pipelines, and every call has to reach the same keys.
func PipelineOne(ctx context.Context, p Pipeliner, call Call) (any, error) {
	replies, err := p.Pipeline(ctx, []Call{call})
	if err != nil {
		return nil, err
	}
	if err, isError := replies[0].(error); isError {
		return nil, err
	}
	return replies[0], nil
}

// A Subscriber is a [Scripter] that can receive Pub/Sub messages. Without it, waiters poll.
type Subscriber interface {
	// Subscribe listens to channel on a connection that it does not share. It calls ready when the
	// server has confirmed the subscription, and then deliver for each message, one at a time and
	// in order. Neither function blocks.
	//
	// Subscribe returns an error when ctx ends or the connection fails, and leaves no subscription
	// or goroutine behind. It need not detect a connection that has gone silent, and must not
	// reconnect: the caller does both.
	Subscribe(ctx context.Context, channel string, ready func(), deliver func(message string)) error
}

// A ReplicaWaiter is a [Scripter] that can wait for replication. [Options].MinReplicas requires it.
type ReplicaWaiter interface {
	// PipelineAndWait is like [Pipeliner].Pipeline, but follows the calls with "WAIT replicas timeout"
	// on the same connection, and returns that command's reply as acknowledged. WAIT blocks its
	// connection, so nothing else may be using that connection meanwhile. If the server answers
	// WAIT with an error, that is returned as err together with the calls' replies.
	PipelineAndWait(ctx context.Context, calls []Call, replicas int, timeout time.Duration) (
		replies []any, acknowledged int, err error)
}

// A Refresher is a [Scripter] whose client may keep sending to a server that has been replaced.
type Refresher interface {
	// Refresh asks the client to look up its servers again. It is called, possibly often, when a
	// server fails to reply, and must not block.
	Refresh()
}

// A Checker is a [Scripter] that can tell whether its client is suitable for locks.
type Checker interface {
	// Check returns an error if the client is nil or is configured in a way that would break mutual
	// exclusion. It is called once, by [NewClient], and must not contact the server.
	Check() error
}

// An Addresser is a [Scripter] that knows the address of its deployment.
type Addresser interface {
	// Addr returns the address to use in errors and events, or "" if it is unknown. It is called
	// each time an address is needed, and must not block.
	Addr() string
}
