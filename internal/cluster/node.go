package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"strings"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/script"
)

// Node is one Scripter and what has been learnt about it.
type Node struct {
	set       *Set
	index     int
	scripter  core.Scripter
	pipeliner core.Pipeliner // nil: the client may overrun deadlines

	Health           health
	Plain            plain
	Backlog          backlog
	Remains          remains
	Waiters, Holders listener

	underWay underWay
	batchers batchers
	prompt   limit // of calls that end as soon as answers usually come
	mark     mark
}

func newNode(s *Set, index int, sc core.Scripter, waiters Audience) *Node {
	n := &Node{set: s, index: index, scripter: sc}
	if p, ok := sc.(core.Pipeliner); ok && p.Punctual() {
		n.pipeliner = p
	}
	n.Health.node, n.Backlog.node = n, n
	n.Remains.life, n.Remains.of = s.Opt.Expiry, map[string][]*Removal{}
	n.underWay.calls, n.batchers.of = map[*call]bool{}, map[way]*batcher{}
	n.Waiters.node, n.Waiters.Channel, n.Waiters.to = n, s.Opt.KeyPrefix+"redlatch:"+s.id, waiters
	n.Holders.node, n.Holders.Channel, n.Holders.to = n, s.Opt.KeyPrefix+"redlatch:holders", &s.Schedule
	return n
}

// Failed returns err as the failure of this node.
func (n *Node) Failed(err error) error { return n.set.Opt.Failure(n.index, n.addr(), err) }

// addr returns where the node is, "" where that is not known.
func (n *Node) addr() string {
	if a, ok := n.scripter.(core.Addresser); ok {
		return a.Addr()
	}
	return ""
}

// Invalid returns err as a mistake of the program, at the node that failed names. It is core.ErrInvalid, which may be in err already.
func Invalid(err error, failed func(error) error) error {
	err = failure.Say(strings.TrimPrefix(err.Error(), core.ErrInvalid.Error()+": "), err)
	return failure.Errorf("%w: %w", core.ErrInvalid, failed(err))
}

// Run makes a call and waits for the client, however long that takes: a caller that may not wait
// calls it in another goroutine. ctx must have a deadline, the time at which the caller leaves.
//
// If the node has answered as soon as usual so far, and does not do so now, the call is made again, and later once more: a
// gateway may have forgotten the connection without telling either side, and clients use another one after a call has met its
// deadline. Otherwise the call has all of its time: the way may have become longer, and a new connection takes several round trips.
// So has a routine extension always: a lease has time to try again.
func (n *Node) Run(ctx *CallContext, c script.Call) (script.Reply, error) {
	if has, together := n.gathers(ctx); together {
		if reply, err := n.RunPromptly(ctx.Values, nil, c, has); err != ErrSlow {
			return reply, err
		}
	}
	if ctx.Routine || n.Health.heard.Load() == 0 || n.Health.failing.Load() || n.Health.late.Load() {
		return n.runOnce(ctx, c)
	}
	slow := func(err error) bool {
		if err == ErrSlow && ctx.Strays != nil {
			ctx.Strays.Store(true)
		}
		return err == ErrSlow
	}
	if n.isUsual(ctx) { // it may go together with others
		if reply, err := n.RunPromptly(ctx.Values, nil, c, Soon); !slow(err) {
			return reply, err
		}
	}
	wait := n.Health.patience() + time.Duration(n.set.Calls.count.Load()/64)*16*time.Millisecond // a crowd takes longer
	if n.Health.slow.Load() {
		wait *= 4 // a call has found that out already
	}
	for deadline, _ := ctx.Deadline(); time.Until(deadline) >= 2*wait; wait *= 4 {
		early := *ctx
		early.Context, early.early = n.prompt.after(wait, wait/4), true
		if reply, err := n.runEarly(&early, c); !slow(err) {
			return reply, err
		}
		n.Health.slow.Store(true)
	}
	return n.runOnce(ctx, c)
}

// gathers reports whether a call goes together with others and has all of its time, however slow the node is. Routine extensions do,
// and releases in a crowd: one by one they would wait for the client's few connections until leases are lost.
func (n *Node) gathers(ctx *CallContext) (has Span, together bool) {
	switch {
	case n.pipeliner == nil || n.Health.failing.Load():
		return Soon, false
	case ctx.Routine:
		return window, true
	}
	return silence, ctx.Removes && n.set.Calls.count.Load() > maxWrites && !n.isUsual(ctx) && !n.underWay.isFull(n)
}

// runEarly is runOnce that comes back when ctx ends, with [ErrSlow], whatever the client does.
func (n *Node) runEarly(ctx *CallContext, c script.Call) (script.Reply, error) {
	if n.pipeliner != nil {
		return n.runOnce(ctx, c)
	}
	r, came := &request{}, make(chan struct{})
	go func() {
		r.reply, r.err = n.runOnce(ctx, c)
		close(came)
	}()
	if !await(ctx, came) {
		select { // a client that minds the context needs a moment
		case <-came:
		case <-time.After(time.Millisecond):
			return nil, ErrSlow
		}
	}
	return r.reply, r.err
}

// runOnce makes a call, unless too many have been abandoned.
func (n *Node) runOnce(ctx *CallContext, c script.Call) (script.Reply, error) {
	counted := &call{n.set.Mono(), ctx}
	if !n.underWay.enter(n, counted) {
		return nil, ErrBusy
	}
	n.set.Calls.Begun()
	defer n.set.Calls.Ended()
	defer n.underWay.leave(counted)
	return n.eval(ctx, c)
}

// eval makes a call by itself. If the node does not know the script, only the answer to its source tells how long the way is,
// and what the server's clock shows.
func (n *Node) eval(ctx *CallContext, c script.Call) (reply script.Reply, err error) {
	sent := n.set.Mono()
	defer func() {
		if err == nil {
			n.Health.learn(sent, reply)
		} else {
			err = n.Health.failed(ctx, sent, err)
		}
	}()
	defer recovered(&err)
	if c.Script != nil {
		return c.Run(ctx, n.scripter, func() { sent = n.set.Mono() })
	}
	replies, err := n.pipeline(ctx, c.Commands)
	if err != nil {
		return nil, err
	}
	return c.Read(replies)
}

// recovered makes of a panic an error of the node, as if it had not answered: the goroutine
// may be ours, so the user could not recover it. Clients do panic, such as on a pool that
// is closed under a call that its caller has given up.
func recovered(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("the Scripter panicked: %v\n%s", p, debug.Stack())
	}
}

// maxOwnCall is the longest patience with which callers make their own calls: they cannot leave those when their context is cancelled.
const maxOwnCall = 400 * time.Millisecond

// IsPrompt reports whether a caller may make a call itself that must be back when ctx ends.
func (n *Node) IsPrompt(ctx context.Context) bool {
	return n.Health.patience() <= maxOwnCall && n.isUsual(ctx)
}

// isUsual reports whether a call may end when an answer has usually come, and ctx leaves the time to make it again.
func (n *Node) isUsual(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return n.pipeliner != nil && !n.Health.slow.Load() && !n.Health.late.Load() && !n.Health.failing.Load() &&
		(!limited || time.Until(deadline) > 2*n.Health.patience())
}

// IsSilence reports whether err says that a node has not answered in time, or was not asked since it had not.
func (s *Set) IsSilence(err error) bool {
	return errors.Is(err, s.ErrNoAnswer) || errors.Is(err, ErrBusy)
}

// TimedOut reports whether err says that a call was sent, and that the client or this process has given up waiting for the answer.
func (s *Set) TimedOut(err error) bool {
	var e net.Error
	return errors.Is(err, s.ErrNoAnswer) || errors.As(err, &e) && e.Timeout()
}
