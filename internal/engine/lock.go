package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/keys"
	"github.com/redlatch/redlatch/internal/script"
)

// A Lock is one lock on its nodes, one side of a reader-writer lock, or a semaphore's permits. It is stateless and safe
// for concurrent use.
type Lock struct {
	Group   *Group
	Name    string // that it was made with
	Named   string // its kind, in keys and errors: mutex, rw, semaphore
	Shared  bool   // it is the reader side
	Permits int    // of a semaphore; 0: it is none

	*panel
	like script.Hold // what scripts are told of each of its holds; the id is missing
	line string      // before which the callers of this process wait: both sides have the same
}

func (g *Group) lock(name, named string, kind script.Kind, keys []string) *Lock {
	return &Lock{
		Group: g, Name: name, Named: named, Shared: kind == script.Reader,
		panel: g.all, like: script.Hold{Kind: kind, Expiry: g.set.Opt.Expiry, Keys: keys}, line: keys[1],
	}
}

// Mutex returns the mutex of that name.
func (g *Group) Mutex(name string) *Lock {
	key := g.set.Opt.KeyPrefix + name
	return g.lock(name, "mutex", script.Mutex, append([]string{key}, keys.Siblings(key, "line")...))
}

// Writer returns the writer side of the reader-writer lock of that name, and Reader the other one.
func (g *Group) Writer(name string) *Lock { return g.side(name, script.Writer) }

// Reader returns the reader side.
func (g *Group) Reader(name string) *Lock { return g.side(name, script.Reader) }

func (g *Group) side(name string, kind script.Kind) *Lock {
	return g.lock(name, "rw", kind, keys.Siblings(g.set.Opt.KeyPrefix+name, "rw", "rw:line"))
}

// Permit returns the semaphore of that name, on the first node.
func (g *Group) Permit(name string, limit int) *Lock {
	key := g.set.Opt.KeyPrefix + name
	l := g.lock(name, "semaphore", script.Permit(limit), append([]string{key}, keys.Siblings(key, "permits:line")...))
	l.Permits, l.panel = limit, g.first
	return l
}

// Key tells the lock from others of its kind.
func (l *Lock) Key() string { return l.like.Keys[0] }

// Acquire makes one attempt if mayWait is nil, and else waits until the lock is held or ctx ends. mayWait returns an error if the call
// would wait for itself, at the front of the line or behind others. end is called when the lease ends, before anybody else can have
// the lock.
func (l *Lock) Acquire(ctx context.Context, end func(cause error), mayWait func(behind bool) error) (lease *Lease, err error) {
	c := &caller{lock: l, ctx: ctx, end: end, mayWait: mayWait, began: l.set.Mono()}
	defer l.set.Calls.Ended()
	if err = l.enter(ctx); err == nil && len(l.nodes) > 1 {
		err = l.set.SameServer()
	}
	switch {
	case err != nil:
	case mayWait == nil:
		lease, err = c.acquire(false)
	default:
		lease, err = c.wait()
	}
	if err != nil {
		c.tellRefused(err)
	}
	return lease, err
}

// enter counts a call in, and returns an error if it has ended already.
func (l *Lock) enter(ctx context.Context) error {
	switch open := l.set.Calls.Enter(); {
	case ctx.Err() != nil:
		return l.unasked(ctx)
	case !open:
		return l.closed()
	}
	return nil
}

// Available returns how many permits could be had now.
func (l *Lock) Available(ctx context.Context) (int, error) {
	answers, err := l.Everywhere(ctx, l.like.Available())
	if err != nil {
		return 0, err
	}
	n, err := answers[0].Number()
	if err != nil {
		return 0, l.failed(l.nodes[0].Failed(err))
	}
	return int(n), nil
}

// MayHoldAtLeast returns the error for a lock that nobody else can be kept from for so long.
func (l *Lock) MayHoldAtLeast(d time.Duration) error {
	if expiry := l.set.Opt.Expiry; d <= 0 || d > expiry {
		return fmt.Errorf("%w: %s %q is to be held for %v at least, more than 0s and at most %v (Expiry) wanted", core.ErrInvalid, l.Named, l.Name, d, expiry)
	}
	return nil
}
