package engine

import (
	"context"
	"slices"
	"time"

	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/observe"
)

// A process keeps a lock for its own callers for localTime at most, and for so many hand-overs. Then the lock is given
// back, and goes to the first waiter, in any process.
const (
	localTime      = 50 * time.Millisecond
	localHandOvers = 100
)

// Apart returns a context for a Lock whose hold has one lease: it is not handed on in this process, so its token is the
// same as on the nodes.
func Apart(ctx context.Context) context.Context { return context.WithValue(ctx, apart{}, true) }

type apart struct{}

// maxTogether is how many readers at the front of a line go together.
const maxTogether = 128

// A line is the callers of this process that wait for one lock, in the order in which they came. Only its front asks the
// nodes, so that a thousand goroutines cost what one does. While a hold may be handed on, nobody is at the front. Its
// fields belong to Group.mu.
type line struct {
	callers []*caller
	handed  *hold       // that is handed on in this process; nil: there is none
	timer   *time.Timer // ends that
}

// A caller is one call that wants the lock.
type caller struct {
	lock    *Lock
	ctx     context.Context
	end     func(cause error) // tells it that its lease has ended
	mayWait func(behind bool) error
	began   quorum.Time
	waits   quorum.Time // when the observer was told that it does; 0: it was not

	turn      chan *Lease // of capacity 1: the lease of the one before it, or nil when it comes to the front; nil: it was there at once
	front     bool
	more      bool  // others were behind it then
	successor bool  // it gets the lock from the one before it
	hold      *hold // once the caller is at the front; belongs to Group.mu
}

// wait takes the lock, and waits for it.
func (c *caller) wait() (lease *Lease, err error) {
	l, g := c.lock, c.lock.Group
	if err := c.mayWait(false); err != nil {
		return nil, err
	}
	g.mu.Lock()
	ln := g.lines[l.line]
	if ln == nil {
		ln = &line{}
		g.lines[l.line] = ln
	}
	behind := slices.ContainsFunc(ln.callers, func(o *caller) bool { return !o.lock.Shared })
	ln.callers = append(ln.callers, c)
	g.advance(l.line)
	if !c.front {
		c.turn = make(chan *Lease, 1)
		c.tellWaits()
	}
	g.mu.Unlock()
	if behind {
		err = c.mayWait(true)
	}
	if err == nil && c.turn != nil {
		select {
		case lease = <-c.turn:
		case <-c.ctx.Done():
			err = c.behind()
		case <-g.set.Calls.Closed:
			err = l.closed()
		}
	}
	if err != nil {
		if c.leave(nil) {
			return nil, err
		}
		lease = <-c.turn // at the same time
	}
	if lease != nil {
		return lease, nil
	}
	defer func() { c.leave(lease) }() // even if the context's Value panics
	return c.acquire(true)
}

// behind returns the error for a caller that leaves the line before it was at the front: what the front caller would get.
func (c *caller) behind() error {
	g := c.lock.Group
	g.mu.Lock()
	var front *hold
	if ln := g.lines[c.lock.line]; ln != nil && len(ln.callers) > 0 {
		front = ln.callers[0].hold
	}
	g.mu.Unlock()
	if front != nil {
		front.mu.Lock()
		defer front.mu.Unlock()
		if front.failures(nil, nil) != nil || g.set.Since(front.came) >= g.set.Opt.Window() {
			return front.says(c.ctx, c.began)
		}
	}
	return c.lock.says(c.ctx, nil, c.began, -1) // callers of this process
}

// advance lets the front go: one, or the readers up to the next writer. It is called with mu held.
func (g *Group) advance(key string) {
	ln := g.lines[key]
	if ln.handed == nil && len(ln.callers) == 0 {
		delete(g.lines, key)
	}
	for i, c := range ln.callers {
		if ln.handed != nil || i > 0 && (i >= maxTogether || !c.lock.Shared || !ln.callers[i-1].lock.Shared) {
			return
		}
		if !c.front {
			c.front, c.more = true, i+1 < len(ln.callers)
			if c.turn != nil {
				c.turn <- nil
			}
		}
	}
}

// leave takes the caller out of the line, and returns false where it is a successor. has is what it has got, if anything.
func (c *caller) leave(has *Lease) bool {
	g, key := c.lock.Group, c.lock.line
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.successor {
		return false
	}
	ln := g.lines[key]
	ln.callers = slices.DeleteFunc(ln.callers, func(o *caller) bool { return o == c })
	if has != nil && has.of.serves > 1 {
		ln.handed = has.of
		ln.timer = time.AfterFunc(localTime, func() { g.over(has.of) })
	}
	g.advance(key)
	return true
}

// over lets the line's front ask the nodes again, once a hold is not handed on any more.
func (g *Group) over(h *hold) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if ln := g.lines[h.lock.line]; ln != nil && ln.handed == h {
		ln.handed = nil
		ln.timer.Stop()
		g.advance(h.lock.line)
	}
}

// handOn gives the hold to the next caller of this process, if it may have another lease.
func (t *Lease) handOn() bool {
	h, g := t.of, t.of.lock.Group
	now := g.set.Now()
	if h.spare == 0 || h.m.Phase != quorum.Held || h.least > now.Mono || g.set.Calls.IsClosed() || h.m.Until.Left(now) < h.m.Least {
		return false
	}
	g.mu.Lock()
	ln := g.lines[h.lock.line]
	if ln == nil || ln.handed != h || len(ln.callers) == 0 || ln.callers[0].lock.Shared {
		g.mu.Unlock()
		return false
	}
	c := ln.callers[0]
	c.successor, ln.callers = true, ln.callers[1:]
	g.mu.Unlock()
	t.ended = now.Mono
	t.close(failure.ErrReleased, observe.Released, "")
	h.spare--
	c.turn <- h.give(c)
	return true
}
