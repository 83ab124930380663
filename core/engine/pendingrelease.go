package engine

import (
	"sync"

	"github.com/redlatch/redlatch/core/internal/transport"
)

// pendingReleases tracks, for each lock, the latest release on one node whose first try has not
// completed. Calls complete roughly in order, so it is enough to wait for the latest.
type pendingReleases struct {
	mu     sync.Mutex
	latest map[string]*release // by the lock's first key
}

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
// a TryLock could be refused because of an attempt that its own process has canceled. And since Lease.Release waits
// only for a majority, the next Lock could overtake it on the other nodes, which would then have to be repaired.
func (n *node) sendAfterRelease(c *transport.Call) {
	tried := n.releases.tried(c.Keys[0])
	if tried == nil {
		n.Send(transport.RequestLane, c)
		return
	}
	go func() {
		select {
		case <-tried:
			n.Send(transport.RequestLane, c)
		case <-c.Ctx.Done():
			c.Done(transport.Result{Err: transport.ErrNotSent})
		}
	}()
}
