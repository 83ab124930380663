package core

import (
	"context"
	"fmt"
	"sync/atomic"
)

// Bind returns a child of ctx that also ends with the lease, with the same cause, and that carries the lease. It needs
// no canceling: the children of contexts that end together, or never, share the memory that the lease keeps for them.
func (l *Lease) Bind(ctx context.Context) context.Context {
	_ = l.check()
	return &boundContext{Context: l.carry(ctx), ending: l.endingFor(ctx)}
}

// A boundContext has the values and the deadline of its Context, and ends with another.
type boundContext struct {
	context.Context
	ending context.Context
}

func (c *boundContext) Done() <-chan struct{} { return c.ending.Done() }
func (c *boundContext) Err() error            { return c.ending.Err() }

// String keeps package fmt from reading the fields of a context that is in use.
func (c *boundContext) String() string { return fmt.Sprint(c.Context) }

func (c *boundContext) Value(key any) any {
	if key == cancelerKey {
		return c.ending.Value(key)
	}
	return c.Context.Value(key)
}

// cancelerKey is the private key under which package context finds a context's canceler, which is its nearest
// ancestor from [context.WithCancel] or the like. The canceler provides the cause. If it has the context's Done
// channel, it also ends the context's children synchronously; otherwise a goroutine does so later.
var cancelerKey = func() any {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	recorder := &keyRecorder{Context: ended}
	_ = context.Cause(recorder)
	return recorder.key
}()

// A keyRecorder remembers the last key that was looked up.
type keyRecorder struct {
	context.Context
	key any
}

func (r *keyRecorder) Value(key any) any {
	r.key = key
	return nil
}

// A cachedParent is the parent of a context that ends with a lease. Canceling a context calls its parent's Done, and
// looks up the canceler. A lease ends with mutexes held, under which the application's methods could deadlock, so a
// cachedParent has both results ready.
type cachedParent struct {
	context.Context
	done     <-chan struct{}
	canceler context.Context // may be nil
}

func newCachedParent(ctx context.Context) cachedParent {
	canceler, _ := ctx.Value(cancelerKey).(context.Context)
	return cachedParent{ctx, ctx.Done(), canceler}
}

func (p cachedParent) Done() <-chan struct{} { return p.done }
func (p cachedParent) String() string        { return fmt.Sprint(p.Context) }

func (p cachedParent) Value(key any) any {
	if key == cancelerKey {
		return p.canceler
	}
	return p.Context.Value(key)
}

// An endingKey identifies the contexts that end together, and whose children package context ends in the same way.
type endingKey struct {
	done          <-chan struct{}
	isSynchronous bool // the canceler has the same Done channel; a wrapper may take its values from elsewhere
}

// An ending is a context that ends with the lease, or with the contexts that have one endingKey.
type ending struct {
	context.Context
	parent *sharedParent
}

// A sharedParent stands for all the contexts that have one endingKey. It has none of their values.
type sharedParent struct {
	cachedParent                // one of them
	cancelersDiffer atomic.Bool // no cause is right for all of them, so their Err serves as the cause
}

func (p *sharedParent) Value(key any) any {
	if key != cancelerKey || p.cancelersDiffer.Load() {
		return nil
	}
	return p.canceler
}

// endingFor returns a context that ends when ctx or the lease does. Its values and deadline are meaningless.
func (l *Lease) endingFor(ctx context.Context) context.Context {
	parent := newCachedParent(ctx)
	if parent.done == nil {
		return l.ctx
	}
	if ctx.Err() != nil { // unrelated contexts can share a closed channel
		ended, cancel := context.WithCancel(ctx)
		defer cancel()
		return ended
	}

	canceler := parent.canceler
	key := endingKey{done: parent.done, isSynchronous: canceler != nil && canceler.Done() == parent.done}
	if key.isSynchronous {
		parent.Context = canceler // it lacks the values that only this call has
	}

	l.mu.Lock()
	e, exists := l.endings[key]
	l.mu.Unlock()
	if !exists {
		e = l.addEnding(key, &sharedParent{cachedParent: parent})
	}
	if canceler != e.parent.canceler {
		e.parent.cancelersDiffer.Store(true)
	}
	return e.Context
}

// addEnding returns a new ending for key. Concurrent calls may each add one; later calls then share the last.
func (l *Lease) addEnding(key endingKey, parent *sharedParent) ending {
	ctx, cancel := context.WithCancelCause(parent) // this calls the application's Err if its context has just ended

	l.mu.Lock()
	defer l.mu.Unlock()
	unregister := l.onEndLocked(cancel)
	if l.endings == nil {
		l.endings = map[endingKey]ending{}
	}
	l.endings[key] = ending{ctx, parent}

	context.AfterFunc(ctx, func() { // a long lease must not keep every context that it has seen
		unregister()
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.endings, key)
	})
	return l.endings[key]
}
