package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// SilentAfter is how long a node must be silent before Lock and Release report it. A call has a tenth of Expiry for
// its answer: if that is short, a late answer may come from a crowd in this process and not from the node.
const SilentAfter = 3 * time.Second

// limit hands out the contexts that end calls. Calls that begin close together share
// one, which costs them no timer: it ends a little later than the window of each.
type limit struct {
	mu       sync.Mutex
	shared   context.Context
	cancel   context.CancelFunc // of shared; the calls of earlier ones go on
	deadline time.Time
}

// after returns a context that ends after d, or up to slack later.
func (l *limit) after(d, slack time.Duration) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if left := time.Until(l.deadline); l.shared == nil || left < d || left > d+slack {
		l.deadline = time.Now().Add(d + slack)
		l.shared, l.cancel = context.WithDeadline(context.Background(), l.deadline)
	}
	return l.shared
}

// close ends the context that is handed out at present.
func (l *limit) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.shared != nil {
		l.cancel()
		l.shared = nil
	}
}

// Window returns a context that ends when the window has passed.
func (s *Set) Window() context.Context { return s.window.after(s.Opt.Window(), s.Opt.Window()/32) }

// Silence returns a context that ends when a node has been silent for so long that its callers are told.
func (s *Set) Silence() context.Context {
	d := max(s.Opt.Window(), SilentAfter)
	return s.silence.after(d, d/32)
}

// CallContext is what a call gets: the end of one context, the values of another. It does not change any
// more once a client has seen it.
type CallContext struct {
	context.Context                 // whose end it has
	Values          context.Context // of which it has the values
	Left            *atomic.Bool    // nobody waits for the call any more; nil: until its end somebody may
	Strays          *atomic.Bool    // is set if the call is made once more, while the first one may still arrive; nil: nobody asks
	Keeps           bool            // it keeps what is held, so it is sent however many calls have been abandoned
	Routine         bool            // no caller waits for it, so it is never cut short
	Removes         bool            // it gives something back, and has the time of [Set.Silence]
	early           bool            // it ends when an answer has usually come
}

// over reports whether the context has ended, or is just about to.
func (c *CallContext) over() bool {
	deadline, _ := c.Deadline()
	return c.Err() != nil || !time.Now().Before(deadline)
}

func (c *CallContext) Value(key any) any {
	if v := c.Context.Value(key); v != nil { // by which package context knows its own
		return v
	}
	return c.Values.Value(key)
}
