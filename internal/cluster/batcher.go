package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/script"
)

// A call costs less than half if its caller makes it, since no other goroutine has to be woken.
// So if the client keeps deadlines ([core.Pipeliner]), a caller makes its call itself, and gives it as long
// as answers usually take. A node that has not answered by then counts as slow until it answers
// anything. The call is made once more, in a goroutine of its own and with all the time that it has:
// every script may run twice.
//
// If many callers wrote at once, they would keep both sides busy. So a batcher allows a server few writes at a time.
// Later calls wait, and go together when one of the writes has been answered: no call waits for a timer, and a single
// caller does not wait at all. They are one pipeline, in which each command has the keys of one lock only: a proxy that spreads keys
// over several servers sends each command to the server of its first key.

var (
	// ErrSlow says that a call has not been answered as soon as usual, or was not made since another one
	// was late. Make it again by [Node.Run].
	ErrSlow = errors.New("slow")
	// ErrLeft says that a call was not made, since its caller left before.
	ErrLeft = errors.New("not asked before the caller left")
)

// Half of the calls that wait go together, within these bounds: so the server has the other half while this process reads the answers.
const minTogether, maxTogether = 20, 128

// Two writes may be under way, and one more for each writePause of the way to the server, since waiting costs more there. But each
// needs a connection, and a client's pool may have few more than maxWrites.
const (
	writePause = 100 * time.Microsecond
	maxWrites  = 8
)

// batchers has a batcher for each server that a node has had: it may be a cluster.
type batchers struct {
	mu sync.Mutex
	of map[way]*batcher
}

// A Span is how long calls have that go together.
type Span int8

const (
	Soon    Span = iota // until answers have usually come
	window              // see [Set.Window]
	silence             // see [Set.Silence]
)

// A way is what calls have in common that may go together.
type way struct {
	route string
	has   Span
}

// A batcher sends the calls to one server.
type batcher struct {
	writes  int
	waiting []*request
}

// A request is a call that may go together with others.
type request struct {
	script.Call
	turn  chan struct{} // closed when the call has been made, or its caller is to make it
	makes []*request    // in that case: all that go together, this one first
	reply script.Reply
	err   error
}

// RunPromptly is [Node.Run] in the caller's goroutine: it comes back within its span, perhaps with [ErrSlow],
// or with [ErrLeft] when leave is closed before the call was sent. Calls go together only if they have the same span.
func (n *Node) RunPromptly(values context.Context, leave <-chan struct{}, c script.Call, has Span) (script.Reply, error) {
	all, route, r := &n.batchers, way{n.pipeliner.Route(c.Key), has}, &request{Call: c}
	all.mu.Lock()
	b := all.of[route]
	if b == nil {
		b = &batcher{}
		all.of[route] = b
	}
	if b.writes < min(2+int(n.Health.quickest.Load()/int64(writePause)), maxWrites) {
		b.writes++
		all.mu.Unlock()
		r.makes = []*request{r}
	} else {
		r.turn = make(chan struct{})
		b.waiting = append(b.waiting, r)
		all.mu.Unlock()
		select {
		case <-r.turn:
		case <-leave:
			if all.leave(b, r) {
				return nil, ErrLeft
			}
			<-r.turn
		}
	}
	if r.makes != nil {
		n.runAll(values, r.makes, has)
		all.landed(b, r.err == ErrSlow || has != Soon && n.set.TimedOut(r.err))
		for _, other := range r.makes[1:] {
			close(other.turn)
		}
	}
	return r.reply, r.err
}

// leave takes a call back that waits, and reports whether it still did.
func (all *batchers) leave(b *batcher, r *request) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	i := slices.Index(b.waiting, r)
	if i >= 0 {
		b.waiting = slices.Delete(b.waiting, i, i+1)
	}
	return i >= 0
}

// landed notes that a write has been answered, or that it has not been in time: then nobody
// knows when the server will answer, and each waiting call goes on by itself.
func (all *batchers) landed(b *batcher, late bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if count := min(len(b.waiting), max(len(b.waiting)/2, minTogether), maxTogether); count > 0 && !late {
		first := b.waiting[0]
		first.makes, b.waiting = b.waiting[:count:count], b.waiting[count:]
		close(first.turn)
		return
	}
	for _, r := range b.waiting {
		r.err = ErrSlow
		close(r.turn)
	}
	b.waiting = nil
	b.writes--
}

// runAll makes the calls to one server as one pipeline, which ends after its span. The context is a new one, since a
// client may read it after the call has returned. If the server does not know their script, the first call is sent alone, with the
// source, and the others go together again.
func (n *Node) runAll(values context.Context, requests []*request, has Span) {
	patience := n.Health.patience()
	ctx := &CallContext{Context: n.prompt.after(patience, patience/4), Values: values, early: has == Soon}
	if has == window {
		ctx.Context = n.set.Window()
	} else if has == silence {
		ctx.Context = n.set.Silence()
	}
	for len(requests) > 0 {
		commands := slices.Grow(requests[0].Commands, 4*(len(requests)-1))
		for _, r := range requests[1:] {
			commands = append(commands, r.Commands...)
		}
		sent := n.set.Mono()
		replies, err := n.pipeline(ctx, commands)
		var unknown []*request
		for _, r := range requests {
			if r.err = err; err == nil {
				r.reply, r.err = r.Read(replies[:len(r.Commands)])
				replies = replies[len(r.Commands):]
			}
			switch {
			case r.err == nil:
				n.Health.learn(sent, r.reply)
			case errors.Is(r.err, core.ErrNoScript):
				unknown = append(unknown, r)
			default:
				r.err = n.Health.failed(ctx, sent, r.err)
			}
		}
		if requests = unknown; len(unknown) > 0 {
			unknown[0].reply, unknown[0].err = n.eval(ctx, unknown[0].Call)
			requests = unknown[1:]
		}
	}
}

// pipeline sends commands.
func (n *Node) pipeline(ctx context.Context, commands [][]string) (replies []any, err error) {
	defer recovered(&err)
	replies, err = n.pipeliner.Pipeline(ctx, commands)
	if err == nil && len(replies) != len(commands) {
		err = fmt.Errorf("the Scripter returned %d replies to %d commands", len(replies), len(commands))
	}
	return replies, err
}
