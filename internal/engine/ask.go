package engine

import (
	"cmp"
	"time"

	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/quorum"
)

// An asking is a caller that asks the nodes for the lock, by one hold after another, until one is held or the call ends.
type asking struct {
	*caller
	waits   bool
	gate    place
	place   int64 // in the nodes' lines, by their clocks; 0: not known
	listens bool  // to the nodes, since one has refused
	late    bool  // a majority has granted too late, once
	safe    bool  // the call does not wait for itself
}

// acquire asks the nodes until the lock is held or the call ends.
func (c *caller) acquire(waits bool) (lease *Lease, err error) {
	l := c.lock
	if len(l.nodes) == 1 {
		now := l.set.Now()
		if token := c.plain(now.Mono); token != 0 {
			if lease, err = c.take(now, token); lease != nil || err != nil {
				return lease, err
			}
		}
	}
	gate, err := c.enter()
	if err != nil {
		return nil, err
	}
	// Its place counts from now, unless a caller that gave up left it one: other processes must not come after all waiters here.
	c.came = cmp.Or(c.came, gate.from)
	a := &asking{caller: c, waits: waits, gate: gate}
	defer a.end()
	plain := int64(0)
	if len(l.nodes) > 1 {
		a.place, plain = l.set.Proposal(gate.from)-(gate.from-c.came)/1000, c.plain(gate.from)
	}
	for h := a.newHold(l.set.Now(), plain); h != nil; {
		lease, h, err = a.ask(h)
	}
	return lease, err
}

// end gives back what the call has needed.
func (a *asking) end() {
	a.gate.leave(nil)
	for _, n := range a.lock.nodes {
		if a.listens {
			n.Waiters.Unlisten()
		}
	}
}

// newHold returns a hold that asks the nodes at that moment; plain: see [attempt].
func (a *asking) newHold(at quorum.Moment, plain int64) *hold {
	h := a.lock.newHold(a.ctx)
	h.m = quorum.New(&a.lock.rules, a.waits && plain == 0, at)
	h.plain, h.place, h.came = plain, a.place, a.came
	if h.m.Waits && a.more && !a.lock.Shared && a.lock.Permits == 0 && a.ctx.Value(apart{}) == nil {
		h.serves = localHandOvers + 1
	}
	for i, n := range a.lock.nodes {
		if len(h.seats) > 1 && n.Lags() {
			h.m.On[i].Lags()
		}
	}
	return h
}

// ask waits until a hold is decided, and returns the lease, the hold that asks next, or an error.
func (a *asking) ask(h *hold) (*Lease, *hold, error) {
	l, g := a.lock, a.lock.Group
	h.mu.Lock()
	defer h.mu.Unlock()
	asked := l.set.Mono()
	g.mu.Lock()
	if ln := g.lines[l.line]; a.waits {
		ln.asks, ln.asked = h, cmp.Or(ln.asked, asked)
	}
	g.mu.Unlock()
	for h.proceed(a.ctx); h.m.Phase == quorum.Trying; h.proceed(a.ctx) {
		if err := a.await(h); err != nil {
			a.answered = h.m.Waited()
			h.finish(quorum.Left)
			h.gate, a.gate = a.gate, place{}
			h.gate.leaveAfter(h)
			return nil, nil, err
		}
	}
	if h.m.Reason != quorum.Vain {
		a.gate.leave(h)
	}
	switch {
	case h.m.Phase == quorum.Held:
		lease, err := h.begin(a.caller)
		return lease, nil, err
	case h.successor != nil:
		return nil, h.successor, nil
	case l.set.Calls.IsClosed(): // whatever the nodes said last
		return nil, nil, l.closed()
	case h.m.Reason == quorum.Vain:
		return nil, a.newHold(l.set.Now(), 0), nil
	}
	err := h.says(a.ctx, a.began)
	if a.again(h, l.set.Since(asked), l.set.IsSilence(err)) {
		return nil, a.newHold(l.set.Now().Add(h.m.Around(h.m.Moment())), 0), nil // by then, the hold that goes first has the nodes
	}
	return nil, nil, err
}

// again reports whether nodes that took so long may say something else if they are asked once more. silent says that they were.
func (a *asking) again(h *hold, took time.Duration, silent bool) bool {
	window, waited := a.lock.set.Opt.Window(), a.lock.set.Since(a.began)
	if h.m.Reason == quorum.Refused { // another one tried at the same moment, and goes first: has it got the lock, while nodes fail?
		return !h.m.Taken() && waited < a.lock.soon()
	}
	// This process may have been suspended, and have looked at a clock before it read the answers. Twice in a row, the way is too long.
	late := !a.late && (h.m.Reason == quorum.Late || silent && took > window*9/8)
	a.late = true
	// If the window is short, silence says more about the crowd in this process.
	return a.waits && (late || window < cluster.SilentAfter && (h.m.Reason == quorum.Late || silent) && waited < cluster.SilentAfter)
}

// await waits until something happens to a hold; an error ends the call. It gives up h.mu meanwhile.
func (a *asking) await(h *hold) error {
	set, refusals := a.lock.set, h.m.Count(quorum.Refuses)
	if a.waits && refusals > 0 && !a.listens {
		a.listens = true
		for _, n := range a.lock.nodes {
			n.Waiters.Listen()
		}
		a.tellWaits()
		a.gate.leave(nil)
	}
	h.tellPlace()
	if a.waits && !a.safe && refusals >= h.m.Quorum() {
		a.safe = true
		h.mu.Unlock()
		defer h.mu.Lock()
		return a.mayWait(true)
	}
	timer := time.NewTimer(min(-set.Since(h.look), time.Hour))
	defer timer.Stop()
	changed, ended := h.changes(), false
	h.mu.Unlock()
	select {
	case <-changed:
	case <-timer.C:
	case <-a.ctx.Done():
		ended = true
	case <-set.Calls.Closed:
		ended = true
	}
	h.mu.Lock()
	switch {
	case !ended || h.m.Phase != quorum.Trying: // or it was decided at the same moment
		return nil
	case set.Calls.IsClosed():
		return a.lock.closed()
	}
	return h.says(a.ctx, a.began)
}
