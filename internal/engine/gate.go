package engine

import (
	"fmt"
	"slices"

	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/quorum"
)

// A place at the gate is for a call that asks the nodes, until it is decided or stands in line: so many calls of a process
// ask at a time. Nothing of a call has begun before it is in.
type place struct {
	set  *cluster.Set // nil: the call has left
	from quorum.Time
}

// enter waits until the call may ask the nodes.
func (c *caller) enter() (p place, err error) {
	l := c.lock
	before, told, in := l.set.Gate.Enter(c.ctx)
	switch {
	case told != nil:
		return p, l.says(c.ctx, told, c.began, -1)
	case !in && l.set.Calls.IsClosed():
		return p, l.closed()
	case !in:
		return p, fmt.Errorf("%w: %d calls of this process were before it", l.unasked(c.ctx), before)
	}
	return place{l.set, l.set.Mono()}, nil
}

// leave lets the next call ask. h, if any, is what the call has come to, and is locked. If too little time was left, few calls go at a
// time from now on. If too few nodes have answered anybody, the calls that wait would meet the same, and are told.
func (p *place) leave(h *hold) {
	set := p.set
	if set == nil {
		return
	}
	p.set = nil
	over := h != nil && h.m.Phase == quorum.Over && set.Since(p.from) >= set.Opt.Window()
	unheard := over && h.m.Reason == quorum.Outage && len(h.seats) == len(set.Nodes)
	for i := 0; unheard && i < len(set.Nodes); i++ {
		vote := h.m.On[i].Vote()
		unheard = vote == quorum.Grants || vote == quorum.Refuses || !set.Nodes[i].Health.AnsweredSince(p.from)
	}
	if unheard {
		set.Gate.Tell(p.from, h.failures(set.ErrNoAnswer, silent))
	}
	wasted := h != nil && h.m.Reason == quorum.Left && h.m.Count(quorum.Silent) > h.m.Spare()
	set.Gate.Leave(p.from, over && set.Opt.Window() < cluster.SilentAfter, wasted)
}

// leaveAfter is leave for a call whose caller has left, once no node has to answer it any more.
func (p *place) leaveAfter(h *hold) {
	if p.set != nil && !slices.ContainsFunc(h.m.On, func(r quorum.Record) bool { return r.Awaits() }) {
		p.leave(h)
	}
}
