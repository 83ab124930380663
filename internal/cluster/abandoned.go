package cluster

import (
	"fmt"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/quorum"
)

// maxAbandoned is how many calls that their callers have left may be under way on one node.
const maxAbandoned = 64

// ErrBusy says that a call was not sent.
var ErrBusy = fmt.Errorf("%d calls are still without an answer, the node is not asked", maxAbandoned)

// underWay is the calls to a node that may be abandoned: a client that does not come back keeps its goroutine until it does.
type underWay struct {
	mu      sync.Mutex
	calls   map[*call]bool
	full    bool        // too many are abandoned, as last counted
	counted quorum.Time // when that was; 0: to be counted anew
	probe   *call       // the one call that is made all the same
}

// A call is one of them.
type call struct {
	sent quorum.Time
	ctx  *CallContext
}

// enter counts a call in, unless too many have been abandoned. What is held is extended all the same: it may be at
// another server of a cluster than what is not answered, and the backlog limits how many extensions are under way.
func (u *underWay) enter(n *Node, c *call) bool {
	full := u.isFull(n)
	u.mu.Lock()
	defer u.mu.Unlock()
	if full && u.probe == nil {
		u.probe = c
	} else if full && !c.ctx.Keeps {
		return false
	}
	if full || !c.ctx.early { // else it is made again soon, and the last time counts
		u.calls[c] = true
	}
	return true
}

// leave counts a call out.
func (u *underWay) leave(c *call) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.calls, c)
	if u.probe == c {
		u.probe = nil
	}
	if u.full {
		u.counted = 0
	}
}

// isFull reports whether too many calls are abandoned: their time is over, or nobody waits for them and they take longer than
// usual. They are counted once in a millisecond at most, so that what a call costs does not grow with the calls under way.
func (u *underWay) isFull(n *Node) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.calls) < maxAbandoned {
		return false
	}
	if now := n.set.Mono(); now-u.counted >= int64(time.Millisecond) {
		abandoned, usual := 0, now-int64(n.Health.patience())
		for c := range u.calls {
			if c.ctx.over() || c.ctx.Left != nil && c.ctx.Left.Load() && c.sent <= usual {
				abandoned++
			}
		}
		u.full, u.counted = abandoned >= maxAbandoned, now
	}
	return u.full
}
