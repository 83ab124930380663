package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/failure"
)

// A call is one script invocation on one node.
type call struct {
	ctx        context.Context // if it ends while the call is queued, the call is never sent
	script     *Script
	keys, args []string
	deadline   time.Time    // when to give up; zero for Options.Timeout after the call is sent
	replicate  bool         // the call's write is subject to Options.MinReplicas
	done       func(result) // called exactly once, never by send itself; must not block
}

// A result is the outcome of a call.
type result struct {
	value  any
	err    error
	sentAt Instant // the server ran the call after this

	mayHaveRun     bool  // false if the call was never sent, or was rejected
	strayCopy      bool  // a copy of the call went unanswered; it may have run, or may still run
	replicationErr error // why the call's write does not count, if too few replicas have acknowledged it
}

// A lane separates traffic that must not delay other traffic: a burst of acquisitions must never hold
// up the extensions that keep existing leases alive.
type lane int

const (
	requestLane   lane = iota // acquisitions, releases and everything else
	extensionLane             // extensions that a caller waits for, for at most Options.Timeout
	renewalLane               // automatic extensions, which wait for as long as their leases last
)

// A route identifies a batcher. Each server of a cluster has its own, so that a hung server delays
// only its own keys.
type route struct {
	lane      lane
	server    string
	pipelined bool // false if the adapter cannot pipeline, or cannot tell which server has the key
}

// A node sends calls to one Redis deployment.
type node struct {
	client   *Client
	index    int
	scripter Scripter
	health   health
	releases pendingReleases

	mu       sync.Mutex
	batchers map[route]*batcher
}

func newNode(client *Client, index int, scripter Scripter) *node {
	n := &node{client: client, index: index, scripter: scripter, batchers: map[route]*batcher{}}
	n.health.node = n
	return n
}

// send queues c and returns immediately.
func (n *node) send(lane lane, c *call) {
	r := n.route(lane, c.keys[0])

	n.mu.Lock()
	b := n.batchers[r]
	if b == nil {
		b = newBatcher(n, r.pipelined)
		n.batchers[r] = b
	}
	n.mu.Unlock()

	b.add(c)
}

// sendAndWait sends c and returns its result. It ignores c.done.
func (n *node) sendAndWait(lane lane, c call) result {
	results := make(chan result, 1)
	c.done = func(r result) { results <- r }
	n.send(lane, &c)
	return <-results
}

// A response is what a server answered to a batch of calls.
type response struct {
	replies        []any // one for each call: a value, or the server's error
	replicationErr error // nil if enough replicas acknowledged the writes, or none had to
}

// execute runs a batch with EVALSHA, and then repeats with EVAL the calls whose script the server had
// not cached. It returns an error if the server did not answer.
func (n *node) execute(ctx context.Context, calls []*call, pipelined bool) (resp response, err error) {
	defer recoverAdapterPanic(&err)

	if err := n.client.marks.verify(ctx, n); err != nil {
		return response{}, err
	}
	resp, err = n.evaluate(ctx, calls, "EVALSHA", pipelined)
	if err != nil || !slices.ContainsFunc(resp.replies, isNoScript) {
		return resp, err
	}

	var uncached []*call
	for i, reply := range resp.replies {
		if isNoScript(reply) {
			uncached = append(uncached, calls[i])
		}
	}
	retried, err := n.evaluate(ctx, uncached, "EVAL", pipelined)
	if err != nil {
		return response{}, err
	}
	for i, reply := range resp.replies {
		if isNoScript(reply) {
			resp.replies[i], retried.replies = retried.replies[0], retried.replies[1:]
		}
	}
	resp.replicationErr = cmp.Or(resp.replicationErr, retried.replicationErr)
	return resp, nil
}

func isNoScript(reply any) bool {
	err, isError := reply.(error)
	return isError && errors.Is(err, ErrNoScript)
}

// evaluate passes calls to the adapter. Unless pipelined is set, there is only one call.
func (n *node) evaluate(ctx context.Context, calls []*call, command string, pipelined bool) (response, error) {
	requests := make([]Call, len(calls))
	for i, c := range calls {
		requests[i] = Call{Command: command, Script: c.script.sha1, Keys: c.keys, Args: c.args}
		if command == "EVAL" {
			requests[i].Script = c.script.source
		}
	}

	var resp response
	var err error
	switch {
	case n.client.opts.MinReplicas > 0 && slices.ContainsFunc(calls, func(c *call) bool { return c.replicate }):
		resp, err = n.evaluateAndWait(ctx, requests)
	case pipelined:
		resp.replies, err = n.scripter.(Pipeliner).Pipeline(ctx, requests)
	default:
		resp.replies, err = n.evaluateOne(ctx, requests[0])
	}

	if err == nil && len(resp.replies) != len(calls) {
		err = fmt.Errorf("the adapter returned %d replies for %d calls", len(resp.replies), len(calls))
	}
	return resp, err
}

// evaluateOne sends one call through the basic Scripter methods, and reports it as Pipeline would.
func (n *node) evaluateOne(ctx context.Context, c Call) ([]any, error) {
	eval := n.scripter.EvalSha
	if c.Command == "EVAL" {
		eval = n.scripter.Eval
	}

	reply, err := eval(ctx, c.Script, c.Keys, c.Args)
	switch {
	case err == nil:
		return []any{reply}, nil
	case errors.Is(err, ErrNoScript), failure.Reply(err) != "":
		return []any{err}, nil
	default:
		return nil, err
	}
}

// evaluateAndWait sends calls whose writes count only once enough replicas have acknowledged them.
func (n *node) evaluateAndWait(ctx context.Context, calls []Call) (response, error) {
	replicas, timeout := n.client.opts.MinReplicas, n.client.replicaTimeout()
	replies, acknowledged, err := n.scripter.(ReplicaWaiter).PipelineAndWait(ctx, calls, replicas, timeout)

	resp := response{replies: replies}
	switch {
	case len(replies) > 0 && failure.Reply(err) != "":
		// The calls have run, and their replies say what there is to undo or why a replica refused them.
		resp.replicationErr = fmt.Errorf("%w (Options.MinReplicas needs the command WAIT)", err)
	case err != nil:
		return response{}, err
	case acknowledged < replicas:
		// This is the code with which the server itself refuses writes for lack of replicas.
		resp.replicationErr = fmt.Errorf(
			"NOREPLICAS fewer than %d replicas (Options.MinReplicas) acknowledged the write within %v", replicas, timeout)
	}
	return resp, nil
}

// replicaTimeout returns the timeout of the WAIT command, or 0 if none is sent.
func (c *Client) replicaTimeout() time.Duration {
	if c.opts.MinReplicas == 0 {
		return 0
	}
	return c.opts.Timeout / 4
}

// wrap returns err as a failure of this node.
func (n *node) wrap(err error) *NodeError {
	return &NodeError{Node: n.index, Addr: n.addr(), Err: err}
}

// The library calls adapters on its own goroutines, where the application could not recover from a
// panic. The following three methods are only hints, so they carry on without the adapter's answer.

func (n *node) route(lane lane, key string) (r route) {
	defer recoverAdapterPanic(new(error))
	r.lane = lane
	if pipeliner, ok := n.scripter.(Pipeliner); ok {
		if server, ok := pipeliner.Route(key); ok {
			r.server, r.pipelined = server, true
		}
	}
	return r
}

func (n *node) addr() string {
	defer recoverAdapterPanic(new(error))
	if addresser, ok := n.scripter.(Addresser); ok {
		return addresser.Addr()
	}
	return ""
}

func (n *node) refresh() {
	defer recoverAdapterPanic(new(error))
	if refresher, ok := n.scripter.(Refresher); ok {
		refresher.Refresh()
	}
}

// recoverAdapterPanic turns a panic into an error. It must be deferred.
func recoverAdapterPanic(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("the Redis client panicked: %v\n%s", p, debug.Stack())
	}
}
