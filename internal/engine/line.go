package engine

import (
	"cmp"
	"context"
	"errors"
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
	asks    *hold       // with which the front asks the nodes, or last did
	asked   quorum.Time // since when; a front that leaves without an answer passes that on. 0: the last one had its answer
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
	queued    time.Duration // how long it has stood behind others before that
	more      bool          // others were behind it then
	successor bool          // it gets the lock from the one before it
	came      quorum.Time   // from when its place in the nodes' lines counts
	answered  bool          // a majority had answered when it gave up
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
	lease, err = c.acquire(true)
	if c.turn != nil && errors.Is(err, errLeft) { // it may have only just come to the front
		err = c.behind()
	}
	return lease, err
}

// behind returns the error for a caller that has stood behind others. It has waited for them, unless the nodes fail, or owe the front
// an answer for longer than usual.
func (c *caller) behind() error {
	l, g, ln := c.lock, c.lock.Group, line{}
	g.mu.Lock()
	ln = *cmp.Or(g.lines[l.line], &ln)
	g.mu.Unlock()
	if h := ln.asks; h != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.m.Count(quorum.Fails) > h.m.Spare() || ln.asked != 0 && l.set.Since(ln.asked) >= l.soon() {
			return h.says(c.ctx, c.began)
		}
	}
	return l.says(c.ctx, nil, c.began, -1)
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
				c.queued = g.set.Since(c.began)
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
	if has != nil || c.answered {
		ln.asked = 0
	}
	if has != nil && has.of.serves > 1 {
		ln.handed = has.of
		ln.timer = time.AfterFunc(localTime, func() { g.over(has.of) })
	} else if has == nil && c.front && len(ln.callers) > 0 && !ln.callers[0].front {
		ln.relieve(c)
	}
	g.advance(key)
	return true
}

// relieve finds who follows a front that has given up, and lets it keep that one's place in the nodes' lines. If the front had used
// up its time behind others, so have the next ones, most likely: each would leave before its answer, and the lock would stay free.
// Then the last one asks, which has the most time.
func (ln *line) relieve(front *caller) {
	l, last := front.lock, len(ln.callers)-1
	if l.set.Since(front.began)-front.queued < min(front.queued, time.Duration(l.rules.Moment())) {
		ln.callers = slices.Insert(ln.callers[:last], 0, ln.callers[last])
	}
	ln.callers[0].came = max(ln.callers[0].began, front.came)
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
