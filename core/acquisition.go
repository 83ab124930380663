package core

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/ids"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
)

// An Acquisition is one random ID that asks the nodes for a [Resource]. It is safe for concurrent use.
//
// Acquire, Extend and Release send to all nodes at once. Each returns a channel that receives one
// reply per node within a bounded time. The channel is buffered, so callers may stop reading as soon
// as they have seen enough.
//
// An acquisition sends nothing but releases after Release has been called. That is what makes a
// delayed release harmless.
type Acquisition struct {
	resource *Resource
	id       string
	created  time.Time
	wakeup   chan struct{}            // signaled when another Acquire may succeed
	notified atomic.Bool              // a node has sent a wake-up since the last Await
	holder   atomic.Pointer[heldLock] // receives operators' messages; nil until there is a lease

	ctx    context.Context // canceled by Stop, which drops the calls that are still queued
	cancel context.CancelFunc

	mu          sync.Mutex
	nodes       []nodeState
	longestTTL  time.Duration // the longest that any request has asked for
	missedTurns int           // how often a node has dropped the queue entry
	registered  bool          // with the notifier
	listening   bool          // keeps the subscriptions open until Stop
}

// nodeState is what an acquisition knows about one node.
type nodeState struct {
	inFlight  int      // Acquire calls that have not completed
	status    Status   // of the latest Acquire
	stored    bool     // the node may have the ID, as a holder or as a waiter
	strayCopy bool     // a copy of an Acquire call may still reach the node
	release   *release // to be sent when inFlight drops to zero
}

// NewAcquisition returns an acquisition with a fresh ID.
func (r *Resource) NewAcquisition() *Acquisition {
	var mode string
	if r.spec.ModeInID {
		mode = r.spec.Mode
	}
	a := &Acquisition{
		resource:   r,
		id:         ids.New(mode, r.client.id, r.client.opts.Label),
		created:    time.Now(),
		wakeup:     make(chan struct{}, 1),
		nodes:      make([]nodeState, len(r.nodes)),
		longestTTL: r.timing.ttl,
	}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	return a
}

// Successor returns an acquisition with a fresh ID that continues a's wait: it keeps the time waited so far
// and the claim window.
func (a *Acquisition) Successor() *Acquisition {
	next := a.resource.NewAcquisition()
	a.mu.Lock()
	defer a.mu.Unlock()
	next.created, next.missedTurns = a.created, a.missedTurns
	return next
}

// ID returns the ID under which the nodes store the acquisition.
func (a *Acquisition) ID() string { return a.id }

// Context returns a context that ends when the acquisition is released, or its lease ends.
func (a *Acquisition) Context() context.Context { return a.ctx }

// An AcquireRequest holds the arguments of [Acquisition.Acquire].
type AcquireRequest struct {
	Tokens int   // how many consecutive fencing tokens to issue; may be 0
	Wait   bool  // join the queue if the lock is unavailable
	Ticket int64 // the ticket to queue with; 0 to get a new one
	Nodes  []int // the indexes of the nodes to ask; nil for all
}

// Acquire asks each node for the lock. It may be called repeatedly: a node that has already granted
// the lock, or has reserved it for this acquisition, grants it afresh.
func (a *Acquisition) Acquire(req AcquireRequest) <-chan Reply {
	r := a.resource
	nodes := r.nodes
	if req.Nodes != nil {
		nodes = make([]*node, len(req.Nodes))
		for i, index := range req.Nodes {
			nodes[i] = r.nodes[index]
		}
	}

	a.mu.Lock()
	for _, n := range nodes {
		a.nodes[n.index].inFlight++
	}
	args := a.acquireArgsLocked(req)
	if req.Wait {
		a.registerLocked()
	}
	a.mu.Unlock()

	// The replies will be at least as recent as any wake-up that has arrived so far.
	select {
	case <-a.wakeup:
	default:
	}

	replies := make(chan Reply, len(nodes))
	for _, n := range nodes {
		c := &call{ctx: a.ctx, script: r.spec.Kind.acquire, keys: r.keys, args: args, replicate: true}
		c.done = func(res result) { replies <- a.acquireCompleted(n, res) }
		if req.Wait {
			n.send(requestLane, c)
		} else {
			n.sendAfterRelease(c)
		}
	}
	return replies
}

// acquireArgsLocked returns the arguments of lua/acquire.lua.
func (a *Acquisition) acquireArgsLocked(req AcquireRequest) []string {
	r := a.resource
	var entry string
	if req.Wait {
		entry = a.queueEntryLocked()
	}
	var proposedToken int64
	if len(r.nodes) > 1 && req.Tokens > 0 {
		proposedToken = r.client.now().wall / int64(time.Microsecond)
	}

	args := []string{
		a.id, r.spec.Mode, r.timing.ttlArg, r.timing.stateTTLArg, strconv.Itoa(req.Tokens),
		entry, formatInt(proposedToken), formatInt(req.Ticket), formatMillis(r.client.opts.RestartGuard),
	}

	// Each argument costs the server about half as much as a command, so trailing defaults are left out.
	const required = 5
	for len(args) > required && (args[len(args)-1] == "0" || args[len(args)-1] == "") {
		args = args[:len(args)-1]
	}
	return args
}

// queueEntryTTL returns how long the nodes keep a queue entry. It has to last until the next poll has arrived.
func (c *Client) queueEntryTTL() time.Duration { return c.opts.MaxBusyWait + c.opts.Timeout }

// queueEntryLocked returns the acquisition's entry in the format of lua/queue.lua.
func (a *Acquisition) queueEntryLocked() string {
	client := a.resource.client

	// The claim window is the time to learn of one's turn and reach the nodes. If that has proved
	// too short, for whatever reason, it is doubled.
	window := a.resource.Grace()
	if !client.notifier.isLive() {
		window += 2 * tuning.UnsubscribedPollInterval
	}
	for i := 0; i < a.missedTurns && window < client.opts.Timeout; i++ {
		window *= 2
	}
	window = min(window, max(client.opts.Timeout, tuning.MaxBackoff))

	entry := make([]byte, 0, 128)
	for _, d := range []time.Duration{client.queueEntryTTL(), window, time.Since(a.created)} {
		entry = append(strconv.AppendInt(entry, d.Milliseconds(), 10), ' ')
	}
	return string(entry) + a.resource.spec.Mode + " " + client.notifier.channel
}

func (a *Acquisition) acquireCompleted(n *node, r result) Reply {
	reply := n.decode(r)

	a.mu.Lock()
	state := &a.nodes[n.index]
	if state.status == Queued && reply.Status == Queued && !reply.wasQueued {
		a.missedTurns++
	}
	isNewGrant := state.status != OK && reply.Status == OK
	if isNewGrant || reply.Status == Refused {
		signal(a.wakeup) // the round may have ended without this reply
	}
	state.status = reply.Status
	state.stored = state.stored || r.strayCopy || (r.mayHaveRun && reply.Status != Refused)
	state.strayCopy = state.strayCopy || r.strayCopy
	state.inFlight--

	var pending *release
	if state.inFlight == 0 {
		pending, state.release = state.release, nil
	}
	a.mu.Unlock()

	if pending != nil {
		pending.start()
	}
	return reply
}

// AwaitSlowNodes blocks until the nodes that have not replied to Acquire do so, or are no longer worth waiting for.
func (a *Acquisition) AwaitSlowNodes(ctx context.Context) {
	hasReplied := func(node int) bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.nodes[node].inFlight == 0
	}

	for {
		select {
		case <-a.wakeup: // another node has replied
		case <-a.resource.GraceOver(hasReplied):
			return
		case <-ctx.Done():
			return
		}
	}
}

// GrantedNodes returns the indexes of the nodes whose latest reply to Acquire was OK, including
// replies that have not been read.
func (a *Acquisition) GrantedNodes() (indexes []int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, state := range a.nodes {
		if state.status == OK {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// An ExtendRequest holds the arguments of [Acquisition.Extend]. A [Grant] passes it on unchanged.
type ExtendRequest struct {
	ttl        time.Duration // 0 only checks that the lock is still held
	token      int64         // the nodes must have at least this token
	version    int64         // if not 0, overrules the calls of Lease.Extend up to this one; see lua/setttl.lua
	mayShorten bool          // ttl may be less than what is left; requires a version
	retryUntil time.Time     // if not zero, replaces Options.Timeout, and failures are retried
}

// StoreToken makes sure that each node that has granted the lock has at least the given token.
func (a *Acquisition) StoreToken(token int64) <-chan Reply {
	return a.Extend(a.ctx, ExtendRequest{ttl: a.resource.timing.ttl, token: token})
}

// Extend renews the lock on each node that still has it.
//
// For an automatic extension, a node that fails is retried until ctx ends, and sends no reply unless
// it recovers. The caller must end ctx when it has seen enough replies.
func (a *Acquisition) Extend(ctx context.Context, req ExtendRequest) <-chan Reply {
	r := a.resource
	a.mu.Lock()
	a.longestTTL = max(a.longestTTL, req.ttl)
	a.mu.Unlock()

	request := call{ctx: a.ctx, script: r.spec.Kind.extend, keys: r.heldKeys(), deadline: req.retryUntil, replicate: true}
	stateTTL := req.ttl + r.client.opts.TokenRetention
	request.args = []string{a.id, formatMillis(req.ttl), formatMillis(stateTTL), formatInt(req.token)}
	if req.version != 0 {
		request.script, request.keys, request.args[3] = r.spec.Kind.setTTL, r.keys, formatInt(req.version)
		if !req.mayShorten {
			request.args = append(request.args, "0")
		}
	}

	replies := make(chan Reply, len(r.nodes))
	for _, n := range r.nodes {
		e := &extension{acquisition: a, node: n, call: request, retryCtx: ctx, replies: replies}
		e.call.done = e.completed
		e.send()
	}
	return replies
}

// An extension is the part of Extend that concerns one node.
type extension struct {
	acquisition *Acquisition
	node        *node
	call        call
	retryCtx    context.Context
	replies     chan<- Reply
	failures    int
}

func (e *extension) isAutomatic() bool { return !e.call.deadline.IsZero() }

func (e *extension) send() {
	if e.isAutomatic() {
		e.node.send(renewalLane, &e.call)
	} else {
		e.node.send(extensionLane, &e.call)
	}
}

func (e *extension) completed(r result) {
	a := e.acquisition
	reply := e.node.decode(r)
	if reply.Status == revoked {
		reply.Status = Refused
		if holder := a.holder.Load(); holder != nil {
			holder.handleRevocation()
		}
	}
	if reply.Status == Failed && e.failures == 0 && a.ctx.Err() == nil {
		a.Emit(observe.ExtensionFailed, reply)
	}

	if reply.Status != Failed || !e.isAutomatic() {
		e.replies <- reply
		return
	}

	// Retry more often as the deadline approaches, since the node may come back just in time.
	timeLeft := max(time.Until(e.call.deadline), 4*tuning.MinBackoff)
	delay := min(backoff.Delay(0, e.failures), timeLeft/4)
	e.failures++
	time.AfterFunc(delay, func() {
		if e.retryCtx.Err() == nil {
			e.send()
		}
	})
}

// Await blocks until another Acquire may succeed: a node has sent a wake-up, it is time to poll, or
// limit has passed, or ctx has ended. A limit of 0 means none. It reports whether a node has sent a wake-up
// since the last call.
func (a *Acquisition) Await(ctx context.Context, limit time.Duration) (notified bool) {
	notifier := a.resource.client.notifier
	notifier.addUser()
	defer notifier.removeUser()

	delay := notifier.pollDelay()
	if limit > 0 {
		delay = min(delay, limit)
	}
	timer := time.NewTimer(delay)
	defer timer.Stop()

	select {
	case <-a.wakeup:
	case <-timer.C:
	case <-ctx.Done():
	}
	return a.notified.Swap(false)
}

// Emit reports to the observer that something has happened to the acquisition on the node that sent
// reply.
func (a *Acquisition) Emit(kind observe.Kind, reply Reply) {
	r := a.resource
	if r.client.events == nil {
		return
	}
	e := r.describe(observe.Event{Kind: kind, ID: a.id})
	if reply.Err != nil {
		e.Err = reply.Err.Err
	}
	r.client.events.Emit(r.nodes[reply.Node].event(e))
}

// receive handles a message that the notifier has received for this acquisition.
func (a *Acquisition) receive(verb string) {
	switch holder := a.holder.Load(); {
	case verb == ids.Wake:
		a.notified.Store(true)
		signal(a.wakeup)
	case verb == ids.Request && holder != nil:
		holder.handleReleaseRequest()
	case verb == ids.Check && holder != nil:
		go func() { _ = holder.confirm(a.ctx) }() // it ends the lease if the lock is gone
	}
}

// listen subscribes to operators' messages until the acquisition stops.
func (a *Acquisition) listen() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.listening && a.ctx.Err() == nil {
		a.listening = true
		a.registerLocked()
		a.resource.client.notifier.addUser()
	}
}

func (a *Acquisition) registerLocked() {
	if !a.registered && a.ctx.Err() == nil {
		a.registered = true
		a.resource.client.notifier.register(a)
	}
}

// Stop ends the acquisition's activity in this process, without releasing the lock.
func (a *Acquisition) Stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cancel()

	notifier := a.resource.client.notifier
	if a.registered {
		notifier.unregister(a)
	}
	if a.listening {
		notifier.removeUser()
	}
	a.registered, a.listening = false, false
}

// heldKeys returns the keys that exist for as long as the lock is held; see lua/extend.lua.
func (r *Resource) heldKeys() []string {
	hasState := r.spec.Fenced || r.client.opts.RestartGuard != 0 || r.spec.ExtraKey != ""
	if !hasState {
		return r.keys[:1:1]
	}
	return slices.Concat(r.keys[:2], r.keys[numCommonKeys:])
}

// signal sends on ch without blocking.
func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
