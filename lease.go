package redlatch

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"
)

// A Lease is one acquisition of a lock. It is extended in the background until it is
// released or lost; it needs no goroutine for that. All methods are safe for
// concurrent use. Leases made by a third-party [Locker] ([NewLease]) may have no nodes and no
// extension.
//
//	held --Release--> released   Context ends, cause ErrReleased
//	held --deadline passed, or a majority of nodes no longer has it--> lost
//	                             Context ends, cause ErrLost; Lost closes
type Lease struct {
	holder  holder
	lock    Locker
	token   int64
	values  leaseValues
	members []*Lease

	mu       sync.Mutex
	cause    error // why it has ended; nil: it has not
	ctx      context.Context
	cancel   context.CancelCauseFunc // of ctx; both are made when somebody asks for them
	lost     chan struct{}           // made by Lost
	permit   int32                   // from 1; 0: none. It never changes, and stands where it takes no room
	leaving  bool                    // Release has been called
	left     bool                    // the first call has returned
	released chan struct{}           // closed when it has; nil: nobody has waited for that
	err      error                   // what it returned
	question *question               // nil: nobody has asked
}

// A question is whether somebody asks for the lock. Its fields belong to Lease.mu.
type question struct {
	asked  chan struct{} // closed when somebody does
	wanted bool          // somebody has
	then   func()        // to be called, too; nil: nothing
}

// Context returns a context that ends the moment exclusivity can no longer be
// guaranteed, or on release. context.Cause tells which: it is [ErrLost], with the
// reason, or [ErrReleased]. The context has the values of the context given to Lock, and
// carries the lease ([FromContext]). It does not end with that context: run work that must
// also stop with its caller under [Lease.Bind].
func (l *Lease) Context() context.Context {
	l.check()
	return l.context()
}

// context is Context, of a lease that has been looked at.
func (l *Lease) context() context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx == nil {
		l.ctx, l.cancel = context.WithCancelCause(&l.values)
		if l.cause != nil {
			l.cancel(l.cause)
		}
	}
	return l.ctx
}

// Bind returns a child of ctx that also ends with the lease, with the cause that
// [Lease.Context] has, and that carries the lease ([FromContext]). Run the work that the
// lock protects under it, as [Do] does. It needs no cancel function: it ends with ctx, and
// on Release at the latest.
func (l *Lease) Bind(ctx context.Context) context.Context {
	bound, _, stop := l.bind(ctx)
	context.AfterFunc(bound, func() { stop() }) // a long lease must not keep every ctx that it has seen
	return bound
}

// bind returns what Bind does, how to end it, and how to keep the lease from ending it.
func (l *Lease) bind(ctx context.Context) (bound context.Context, cancel context.CancelCauseFunc, stop func() bool) {
	bound, cancel = context.WithCancelCause(context.WithValue(ctx, leaseKey{}, &leaseValues{ctx, l}))
	held := l.Context()
	if held.Err() != nil { // AfterFunc would end it a moment later
		cancel(context.Cause(held))
	}
	return bound, cancel, context.AfterFunc(held, func() { cancel(context.Cause(held)) })
}

// Lost returns a channel that is closed when the lease is lost. A release never
// closes it.
func (l *Lease) Lost() <-chan struct{} {
	l.check()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lost == nil {
		l.lost = make(chan struct{})
		if errors.Is(l.cause, ErrLost) {
			close(l.lost)
		}
	}
	return l.lost
}

// check ends the lease if its deadline has passed.
func (l *Lease) check() { l.holder.ValidUntil() }

// end ends the lease; only the first cause counts.
func (l *Lease) end(cause error) {
	if cause == nil {
		cause = context.Canceled
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cause != nil {
		return
	}
	l.cause = cause
	if l.cancel != nil { // first: so the context has its cause when Lost closes
		l.cancel(cause)
	}
	if l.lost != nil && errors.Is(cause, ErrLost) {
		close(l.lost)
	}
}

// Token returns the fencing token, more than 0 and higher than every earlier
// holder's of the name; 0 for readers and for [LockAll]. Give it to the resource that
// the lock protects and let it refuse lower ones (Martin Kleppmann, "How to do
// distributed locking", 2016).
func (l *Lease) Token() int64 { return l.token }

// Slot returns the number that a semaphore's permit has, from 0 to limit - 1, unique
// among the live holders; -1 for other locks.
func (l *Lease) Slot() int { return int(l.permit) - 1 }

// Name returns the name of the lock; for [LockAll] the members', joined by ", ".
func (l *Lease) Name() string {
	if l.members != nil {
		names := make([]string, len(l.members))
		for i, m := range l.members {
			names[i] = m.Name()
		}
		return strings.Join(names, ", ")
	}
	if l.lock == nil {
		return ""
	}
	return l.lock.Name()
}

// ValidUntil returns the current deadline: exclusivity is guaranteed until then, on
// this process's clocks. Only confirmed extensions move it. The zero time means that there
// is no deadline, which only leases of a third-party [Locker] have.
func (l *Lease) ValidUntil() time.Time {
	return l.holder.ValidUntil()
}

// Confirm asks the nodes whether they still have the lease, for example before an important write. It
// returns nil when a majority has confirmed that since the call began; ValidUntil has moved then. If the
// lease has ended, the error is [ErrLost] or [ErrReleased]. If too few nodes answered before ctx ended, or
// within 3 s, or Expiry - MinValidity if that is longer, it is the [NodeError] of each that did not, and the lease is held until
// ValidUntil, as before. The time is counted as for [Lease.Release].
func (l *Lease) Confirm(ctx context.Context) error {
	if ended := l.ended(); ended != nil {
		return ended
	}
	err := l.holder.Confirm(ctx)
	if ended := l.ended(); ended != nil {
		return ended
	}
	return err
}

// ended returns why the lease has ended; nil: it is held.
func (l *Lease) ended() error {
	l.check()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cause
}

// Asked returns a channel that is closed when somebody asks for the lock, by admin.AskRelease or
// "redlatch ask". The holder decides what to do: it may release as soon as its work allows, or go on.
// The first call subscribes to the nodes until the lease ends, on one connection for each node and all
// leases. The lease does not hear questions that came before, or while a connection was broken, and none
// if the client cannot subscribe.
func (l *Lease) Asked() <-chan struct{} { return l.wonders(nil).asked }

// wonders returns the question, from when on the lease listens for it; then, if any, is called when somebody asks,
// or at once.
func (l *Lease) wonders(then func()) *question {
	l.mu.Lock()
	q, listens := l.question, l.question != nil
	if !listens {
		q = &question{asked: make(chan struct{})}
		l.question = q
	}
	if then != nil {
		q.then = then
	}
	wanted, over := q.wanted, l.cause != nil
	l.mu.Unlock()
	if wanted && then != nil {
		then()
	}
	if !listens && !over {
		l.holder.Listen(l.ask)
	}
	return q
}

// ask notes that somebody asks for the lock. It is called where the lease listens.
func (l *Lease) ask() {
	l.mu.Lock()
	q := l.question
	first, then := !q.wanted, q.then
	q.wanted = true
	if first {
		close(q.asked)
	}
	l.mu.Unlock()
	if first && then != nil {
		then()
	}
}

// Members returns the leases of [LockAll] in the order of its arguments; nil for
// others.
func (l *Lease) Members() []*Lease { return l.members }

// Release gives the lock back. The lease ends at once, whatever the network does. Release
// returns when a majority of the nodes has confirmed, and goes on with the others in the
// background. It also works with a context that has ended; if ctx ends later, the waiting ends
// a moment later, a second at most. Without an answer it returns a moment after 3 s, or Expiry - MinValidity if that is longer.
// That time does not run while calls of the provider queue behind 512 others for a node that answers. If other goroutines of this
// process wait for the lock, Release may hand it on to the next of them, and sends nothing.
//
// The error is [ErrLost] if the lease was lost before. If no majority has confirmed, it is the
// [NodeError] of each failed node, joined: others then wait until a retry in the background
// succeeds, or until the node frees the lock, after Expiry. Further calls return the same error.
func (l *Lease) Release(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leaving {
		l.awaitRelease()
		return l.err
	}
	l.leaving = true
	l.mu.Unlock()
	var err error
	defer func() { // even if the Claim's function panics
		l.mu.Lock()
		l.left, l.err = true, err
		if l.released != nil {
			close(l.released)
		}
	}()
	defer l.end(ErrReleased)
	err = l.holder.Release(ctx)
	return err
}

// awaitRelease waits until the first Release has returned. It is called with l.mu held,
// which it gives up meanwhile: sync.Once waits on a mutex, and a program's test in a bubble
// of virtual time would stand still.
func (l *Lease) awaitRelease() {
	if l.left {
		return
	}
	if l.released == nil {
		l.released = make(chan struct{})
	}
	released := l.released
	l.mu.Unlock()
	<-released
	l.mu.Lock()
}

// FromContext returns the lease that ctx carries, if ctx comes from [Do], or from Bind or
// Context of a [Lease].
func FromContext(ctx context.Context) (*Lease, bool) {
	v, ok := ctx.Value(leaseKey{}).(*leaseValues)
	if !ok {
		return nil, false
	}
	return v.lease, true
}

type leaseKey struct{}

// leaseValues is a context that never ends, with the values of another and the lease.
type leaseValues struct {
	of    context.Context
	lease *Lease
}

func (v *leaseValues) Deadline() (time.Time, bool) { return time.Time{}, false }
func (v *leaseValues) Done() <-chan struct{}       { return nil }
func (v *leaseValues) Err() error                  { return nil }

func (v *leaseValues) Value(key any) any {
	if key == (leaseKey{}) {
		return v
	}
	return v.of.Value(key)
}
