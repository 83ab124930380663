package sim

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redlatch/redlatch/core"
)

// A link's errors have the same types as those of a real connection, because the library decides by their types
// whether a call may have run and whether to send it again.
var (
	errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	errReset   = &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
	errTimeout = &net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}
)

// A Link stands for a Redis client and the network between it and one node. It implements [core.Scripter],
// [core.Pipeliner], [core.Subscriber], [core.ReplicaWaiter] and [core.DialCounter], and is safe for concurrent use.
type Link struct {
	// OnReply, if not nil, is called with the server that has answered. Set it only before the first call.
	OnReply func(server *Node, calls []core.Call, replies []any)

	// OnDial, if not nil, is called when calls have found no idle connection. Set it only before the first call.
	OnDial func(calls []core.Call)

	cluster *Cluster
	client  *Client
	node    atomic.Pointer[Node] // where new connections lead
	source  *source
	pool    pool

	mu                     sync.Mutex
	minLatency, maxLatency time.Duration
	cut                    bool
	closedConnections      int
}

func (l *Link) String() string { return fmt.Sprintf("%v to %v", l.client, l.node.Load()) }

// SetLatency sets the bounds of the link's one-way delay.
func (l *Link) SetLatency(low, high time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.minLatency, l.maxLatency = low, high
}

func (l *Link) latency(rng *rand.Rand) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return between(rng, l.minLatency, l.maxLatency)
}

// Cut sets whether the link silently drops everything.
func (l *Link) Cut(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cut && !l.cut {
		l.cluster.record(LinkCut, l)
	}
	l.cut = cut
}

func (l *Link) isCut() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cut
}

// CloseIdleConnections makes the next n calls fail with [io.EOF], as they do when the server has closed the
// connections in a client's pool.
func (l *Link) CloseIdleConnections(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closedConnections = n
}

// takeClosedConnection reports whether a call gets a connection that the server has closed.
func (l *Link) takeClosedConnection() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closedConnections == 0 {
		return false
	}
	l.closedConnections--
	l.cluster.record(ConnectionClosed, l)
	return true
}

// WallClock returns the time that the library uses as the client's wall clock.
func (l *Link) WallClock() time.Time { return l.client.Clock.Now() }

// EvalSha implements [core.Scripter].
func (l *Link) EvalSha(ctx context.Context, sha1 string, keys, args []string) (any, error) {
	return core.PipelineOne(ctx, l, core.Call{Command: "EVALSHA", Script: sha1, Keys: keys, Args: args})
}

// Eval implements [core.Scripter].
func (l *Link) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	return core.PipelineOne(ctx, l, core.Call{Command: "EVAL", Script: source, Keys: keys, Args: args})
}

// Route implements [core.Pipeliner].
func (l *Link) Route(string) (server string, ok bool) { return "", true }

// Pipeline implements [core.Pipeliner]. The calls share a connection, so a fault affects them all.
func (l *Link) Pipeline(ctx context.Context, calls []core.Call) ([]any, error) {
	resp := l.roundTrip(ctx, request{calls: calls})
	return resp.replies, resp.err
}

// PipelineAndWait implements [core.ReplicaWaiter]. Each node has one replica; see [Node.SetReplicationLag].
func (l *Link) PipelineAndWait(ctx context.Context, calls []core.Call, _ int, timeout time.Duration) (
	[]any, int, error,
) {
	resp := l.roundTrip(ctx, request{calls: calls, replicaTimeout: timeout})
	return resp.replies, resp.acknowledged, resp.err
}

// Adapter returns the link as a Scripter that is a [core.Pipeliner] and a [core.Subscriber] only if requested.
func (l *Link) Adapter(pipeliner, subscriber bool) core.Scripter {
	type basic interface {
		core.Scripter
		core.ReplicaWaiter
		WallClock() time.Time
	}
	type withPipeliner struct {
		basic
		core.Pipeliner
	}
	type withSubscriber struct {
		basic
		core.Subscriber
	}

	switch {
	case pipeliner && subscriber:
		return l
	case pipeliner:
		return withPipeliner{l, l}
	case subscriber:
		return withSubscriber{l, l}
	default:
		return struct{ basic }{l}
	}
}

type request struct {
	calls          []core.Call
	replicaTimeout time.Duration // if not 0, WAIT follows the calls
}

type response struct {
	replies      []any
	acknowledged int   // the reply to WAIT
	err          error // of the connection
}

// roundTrip does what the Redis client does: it sends a request and waits for the response.
func (l *Link) roundTrip(ctx context.Context, req request) (resp response) {
	rng, networkRNG := l.source.next(), l.source.next()
	if !l.client.HonorsContext {
		ctx = context.Background()
	}
	if err := l.client.running.pass(ctx, rng); err != nil {
		return response{err: err}
	}

	conn, connected := l.getConnection(req.calls)
	responses := make(chan response, 1)
	if !l.client.Killed() {
		go func() {
			if resp, arrived := l.transmit(conn, connected, req, networkRNG); arrived && !l.client.Killed() {
				responses <- resp
			}
		}()
	}

	timeout := time.NewTimer(l.client.ReadTimeout)
	defer timeout.Stop()
	select {
	case resp = <-responses:
	case <-timeout.C:
		resp.err = errTimeout
	case <-ctx.Done():
		resp.err = ctx.Err()
	}

	if resp.err != nil {
		time.Sleep(between(rng, 0, stagger))
	} else {
		l.pool.put(conn)
		if l.OnReply != nil {
			l.OnReply(conn.node, req.calls, resp.replies)
		}
	}
	if err := l.client.running.pass(ctx, rng); err != nil {
		return response{err: err}
	}
	return resp
}

// maxRetryDelay bounds how long the Redis client waits before it repeats a call.
const maxRetryDelay = 600 * time.Millisecond

// transmit does what the network does: it carries a request to the node and the response back, unless a fault
// intervenes. The node runs the request even if the client has stopped waiting for it.
func (l *Link) transmit(conn connection, connected bool, req request, rng *rand.Rand) (resp response, arrived bool) {
	outbound, inbound := l.latency(rng), l.latency(rng)
	switch {
	case l.isSilent(conn):
		return response{}, false
	case !connected:
		time.Sleep(outbound + inbound)
		return response{err: errRefused}, true
	case l.takeClosedConnection():
		return response{err: io.EOF}, true
	}

	faults := l.cluster.faults.Load()
	fault := faults.choose(rng)
	if fault != "" {
		l.cluster.record(fault, l)
	}

	switch fault {
	case RequestLost:
		return response{}, false
	case ResetBefore:
		time.Sleep(outbound)
		return response{err: errReset}, true
	case ErrorReply:
		time.Sleep(outbound + inbound)
		return response{err: transientErrors[rng.IntN(len(transientErrors))]}, true
	case ResetAfter:
		req.calls = req.calls[:1+rng.IntN(len(req.calls))]
	case Delayed:
		if delay := between(rng, 0, faults.MaxDelay); rng.IntN(2) == 0 {
			outbound += delay
		} else {
			inbound += delay
		}
	case LateOriginal:
		delay := between(rng, 0, faults.MaxDelay)
		time.AfterFunc(outbound+delay, func() { l.execute(conn, req, l.source.next()) })
		outbound += between(rng, 0, min(delay, maxRetryDelay))
	}

	time.Sleep(outbound)
	if l.isSilent(conn) {
		return response{}, false
	}
	resp = l.execute(conn, req, rng)

	switch fault {
	case ReplyLost:
		return response{}, false
	case ResetAfter:
		resp = response{err: errReset}
	case Resent:
		time.Sleep(between(rng, 0, maxRetryDelay))
		conn, _ = l.dial()
		resp = l.execute(conn, req, rng)
	}

	time.Sleep(inbound)
	if conn.isBroken() {
		resp = response{err: errReset}
	}
	return resp, !l.isSilent(conn)
}

// execute runs a request that has reached the node.
func (l *Link) execute(conn connection, req request, rng *rand.Rand) (resp response) {
	for i, call := range req.calls {
		if i > 0 && rng.IntN(10) == 0 {
			time.Sleep(between(rng, 0, stagger)) // a pipeline is not atomic, so let other clients in
		}
		_ = conn.node.running.pass(context.Background(), rng)

		reply, err := conn.node.runScript(conn, call)
		if err != nil {
			return response{err: err}
		}
		if l.cluster.config.Log != nil {
			l.cluster.logf("%v: %s %s %.60q = %v", l, calledScript(call), call.Keys[0], call.Args, reply)
		}
		resp.replies = append(resp.replies, reply)
	}

	if req.replicaTimeout > 0 {
		resp.acknowledged = conn.node.waitForReplica(req.replicaTimeout)
	}
	return resp
}
