package engine

import (
	"context"

	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/script"
)

// plain returns the token with which plain commands may ask the nodes for the lock now; 0: a script has to.
func (c *caller) plain(now quorum.Time) int64 {
	l := c.lock
	if l.like.Kind != script.Mutex || c.more {
		return 0
	}
	token := l.set.Proposal(now)
	for _, n := range l.nodes {
		if !n.IsPrompt(c.ctx) || !n.TakesPlain(l.like.Keys[0], token, now) || len(l.nodes) > 1 && n.Remains.Of(l.line) != nil {
			return 0
		}
	}
	return token
}

// take takes a free mutex on one node by plain commands, in the caller's own goroutine. It returns no lease if the general way has
// to be gone.
func (c *caller) take(asked quorum.Moment, token int64) (*Lease, error) {
	l, n, h := c.lock, c.lock.nodes[0], c.lock.newHold(c.ctx)
	take, value := h.Take(token)
	reply, err := n.RunPromptly(c.ctx, c.ctx.Done(), take, cluster.Soon)
	if err == cluster.ErrLeft {
		return nil, nil
	}
	now := l.set.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.plain = token
	h.m, h.look = quorum.Taken(&l.rules, asked, now, token)
	switch {
	case err != nil:
		if err == cluster.ErrSlow || l.set.TimedOut(err) {
			h.m.On[0].Strayed(now)
		}
	case reply.Status() != script.Done:
		n.Plain.Missed(reply.Status(), now.Mono)
	case h.m.Until.Left(now) >= l.rules.Least:
		h.seats[0].alone = value
		return h.begin(c)
	}
	h.finish(quorum.Left) // it may stand there all the same
	return nil, nil
}

// drop gives such a mutex back in the same way, and reports whether nobody has come for it meanwhile, and the node has answered. It
// gives up the mutex of the hold, which is over.
func (s *seat) drop() bool {
	h, value := s.h, s.alone
	if len(h.seats) > 1 || value == "" || h.least != 0 || !s.node.IsPrompt(context.Background()) {
		return false
	}
	s.alone = ""
	h.mu.Unlock()
	done := s.node.Drop(h.Keys[0], value, func(c script.Call) (script.Reply, error) { return s.node.RunPromptly(h.ctx, nil, c, cluster.Soon) })
	h.mu.Lock()
	if done {
		h.m.On[0].Abandon()
		s.node.Remains.End(h.lock.line, &s.removal)
	}
	return done
}
