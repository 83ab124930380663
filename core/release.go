package core

import (
	"context"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
)

// A ReleaseRequest holds the arguments of [Acquisition.Release]. A [Grant] passes it on unchanged. The
// zero value abandons an attempt that did not lead to a lease.
type ReleaseRequest struct {
	// TokenWasUsed means that the application may have seen the fencing token, so the nodes must keep it.
	TokenWasUsed bool

	holdUntil time.Time // keep others out until then
}

// Release removes the acquisition from each node, whether it is holding or queued there. It must be
// called exactly once.
//
// The channel receives the outcome of the first try on each node. That is OK if the acquisition was, or may
// have been, a holder there. After a failure, Release keeps retrying in the background until the lock has expired.
func (a *Acquisition) Release(req ReleaseRequest) <-chan Reply {
	a.Stop()

	nodes := a.resource.nodes
	replies := make(chan Reply, len(nodes))
	for _, n := range nodes {
		r := &release{acquisition: a, node: n, request: req, replies: replies}
		n.client.backgroundWork.add()

		a.mu.Lock()
		state := &a.nodes[n.index]
		if state.stored || state.inFlight > 0 {
			n.releases.add(r)
		}
		// A release that overtook an Acquire would leave the lock held until it expires.
		mustWait := state.inFlight > 0
		if mustWait {
			state.release = r
		}
		a.mu.Unlock()

		if !mustWait {
			r.start()
		}
	}
	return replies
}

// A release is the part of Release that concerns one node.
type release struct {
	acquisition *Acquisition
	node        *node
	request     ReleaseRequest
	replies     chan<- Reply

	strayAcquire bool          // a copy of an Acquire call may still reach the node
	tried        chan struct{} // closed after the first try; created on demand, under pendingReleases.mu
}

// start sends the first try. No Acquire call to the node is in flight any more.
func (r *release) start() {
	a := r.acquisition
	a.mu.Lock()
	state := a.nodes[r.node.index]
	a.mu.Unlock()

	if !state.stored {
		r.finishFirstTry(Reply{Node: r.node.index, Status: Refused}, false)
		return
	}

	r.strayAcquire = state.strayCopy
	c := r.newCall()
	c.done = r.firstTryCompleted
	r.node.send(requestLane, &c)
}

// newCall returns a call of lua/release.lua. It needs no replicas, because a release that a failover forgets
// only makes others wait.
func (r *release) newCall() call {
	resource := r.acquisition.resource
	args := []string{r.acquisition.id, formatMillis(resource.client.opts.TokenRetention), "0"}
	if r.request.TokenWasUsed {
		args[2] = "1"
	}
	if holdUntil := r.request.holdUntil; !holdUntil.IsZero() {
		if remaining := time.Until(holdUntil); remaining > 0 {
			args = append(args, formatMillis(remaining))
		}
	}
	return call{ctx: context.Background(), script: resource.spec.Kind.release, keys: resource.keys, args: args}
}

func (r *release) firstTryCompleted(res result) {
	reply := r.node.decode(res)
	if reply.Status == Refused && res.strayCopy {
		reply.Status = OK // an earlier copy may have released the lock, so this proves no loss
	}

	failed := reply.Status == Failed
	retry := failed && !isUnrecoverable(reply.Err) || !failed && r.strayAcquire
	r.finishFirstTry(reply, retry)
	if retry {
		go r.retry(failed)
	} else if failed {
		r.acquisition.Emit(observe.Abandoned, reply)
	}
}

func (r *release) finishFirstTry(reply Reply, willRetry bool) {
	r.node.releases.remove(r)
	r.replies <- reply
	if !willRetry {
		r.node.client.backgroundWork.done()
	}
}

// retry repeats the release in the background.
func (r *release) retry(failed bool) {
	defer r.node.client.backgroundWork.done()

	if failed && !r.retryUntilConfirmed() {
		return
	}

	// A stray Acquire can reach the server after the release, and take the lock again. That is usual after a
	// stall, because a retransmission first has to open a connection. So the release is repeated for about a
	// second, even if the client is closing. If the Acquire comes later still, the lock expires by its TTL.
	for delay := tuning.MinBackoff; r.strayAcquire && delay < tuning.MaxBackoff; delay *= 2 {
		time.Sleep(delay)
		if r.node.sendAndWait(requestLane, r.newCall()).err != nil {
			return
		}
	}
}

// retryUntilConfirmed repeats the release until the node replies, and reports whether it did. It gives up once
// the lock must have expired, or after an unrecoverable error. If the client closes, it makes one last try at once.
func (r *release) retryUntilConfirmed() bool {
	a, client := r.acquisition, r.node.client
	a.mu.Lock()
	giveUpAt := time.Now().Add(max(a.longestTTL, client.opts.Timeout))
	a.mu.Unlock()

	for attempt := 0; ; attempt++ {
		closing := !backoff.Sleep(client.background, backoff.Delay(0, attempt))
		res := r.node.sendAndWait(requestLane, r.newCall())
		if res.err == nil {
			return true
		}
		if closing || isUnrecoverable(res.err) || time.Now().After(giveUpAt) {
			a.Emit(observe.Abandoned, r.node.decode(res))
			return false
		}
	}
}

// pendingReleases tracks, for each lock, the latest release on one node whose first try has not
// completed. Calls complete roughly in order, so it is enough to wait for the latest.
type pendingReleases struct {
	mu     sync.Mutex
	latest map[string]*release // by the lock's first key
}

func (r *release) key() string { return r.acquisition.resource.keys[0] }

func (p *pendingReleases) add(r *release) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.latest == nil {
		p.latest = map[string]*release{}
	}
	p.latest[r.key()] = r
}

func (p *pendingReleases) remove(r *release) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.latest[r.key()] == r {
		delete(p.latest, r.key())
	}
	if r.tried != nil {
		close(r.tried)
	}
}

// tried returns a channel that is closed when the pending release of a lock has been tried, or nil if
// there is none.
func (p *pendingReleases) tried(key string) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.latest[key]
	if r == nil {
		return nil
	}
	if r.tried == nil {
		r.tried = make(chan struct{})
	}
	return r.tried
}

// sendAfterRelease sends c once this process's pending release of the same lock has been tried. Otherwise
// a TryLock could be refused because of an attempt that its own process has canceled.
func (n *node) sendAfterRelease(c *call) {
	tried := n.releases.tried(c.keys[0])
	if tried == nil {
		n.send(requestLane, c)
		return
	}
	go func() {
		select {
		case <-tried:
			n.send(requestLane, c)
		case <-c.ctx.Done():
			c.done(result{err: errNotSent})
		}
	}()
}
