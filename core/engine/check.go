package engine

import (
	"fmt"
	"sync/atomic"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/tuning"
)

// A server that restarts, fails over or evicts a key tells no one that it has lost a lock. So the engine checks a few
// of its held locks once per tuning.CheckInterval, in rotation. A server that has lost one lock has probably lost
// them all, so the first loss makes the engine check the rest at once.
//
// A check can only end a lease. Safety does not depend on it, so one that fails is simply forgotten.

var errMissing = fmt.Errorf("%w: the server, or a majority of the servers, no longer has the lock", core.ErrLost)

// takeLocksToCheckLocked returns the held locks whose turn has come, and moves them to the back of the rotation.
func (e *Engine) takeLocksToCheckLocked(now Instant) (due []*heldLock) {
	for range min(e.held.Len(), tuning.MaxChecksPerInterval) {
		h := e.held.Front().Value.(*heldLock)
		if now.Monotonic.Sub(h.registeredAt) < tuning.CheckInterval {
			break // the locks behind it were acquired or checked even later
		}
		e.held.MoveToBack(h.element)
		due = append(due, h)
	}
	return due
}

// checkAfterLoss checks all held locks, unless that has been done in this interval. It does not block.
func (e *Engine) checkAfterLoss() {
	if !e.mayCheckAll.Swap(false) {
		return
	}
	go func() {
		for _, h := range e.heldLocks() {
			h.check()
		}
	}()
}

// check asks the nodes whether they still have the lock, and returns without waiting. The lease ends if their
// refusals rule out a majority. A node that has yet to reply to the previous check is left out.
func (h *heldLock) check() {
	a, r := h.acquisition, h.resource
	tolerance := r.NumNodes() - r.Quorum()
	var refusals atomic.Int64

	for _, n := range r.nodes {
		if !a.beginCheck(n) {
			continue
		}
		c := &transport.Call{Ctx: a.ctx, Script: r.spec.Kind.check, Keys: r.keys[:1:1], Args: []string{a.id}}
		c.Done = func(res transport.Result) {
			defer a.endCheck(n)
			switch a.decode(n, res).Status {
			case revoked:
				h.handleRevocation()
			case Refused:
				if int(refusals.Add(1)) > tolerance {
					h.handleMissing()
				}
			}
		}
		n.Send(transport.CheckLane, c)
	}
}

// beginCheck records that a check is in flight on n. It returns false if one already is.
func (a *Acquisition) beginCheck(n *node) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	state := &a.nodes[n.index]
	if state.checking {
		return false
	}
	state.checking = true
	return true
}

func (a *Acquisition) endCheck(n *node) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.nodes[n.index].checking = false
}
