package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/random"
	"github.com/redlatch/redlatch/observe"
)

// linger is how long a subscription outlasts its last user.
const linger = time.Second

// doubtPause is the time from one doubt in a subscription to the next, doubled with each that brought no message.
const doubtPause = time.Second

// errDeaf is why a subscription was given up that may hear nothing.
var errDeaf = errors.New("somebody was called through it and not told")

// An Audience is who a subscription is for. Its methods are called without a mutex held.
type Audience interface {
	// Hear takes a message.
	Hear(message string)
	// Rouse says that a message may have been missed.
	Rouse()
}

// listener is one subscription that a set has on a node. All waiters share one, and so do all holders that
// want to be asked for their locks. It is started by the first, reconnects by itself, and
// ends when nobody has used it for a while. A lost message costs a poll.
type listener struct {
	node    *Node
	to      Audience
	Channel string
	Live    atomic.Bool // the subscription is confirmed and believed

	mu      sync.Mutex
	users   int
	idle    *time.Timer        // ends it when there is none
	quit    context.CancelFunc // ends the goroutine that subscribes; nil: it has been told
	ended   chan struct{}      // closed when it has
	renew   context.CancelFunc // ends the subscription, and a new one follows; nil: none is confirmed
	doubted int                // how many times, since the last message
	doubt   time.Time          // when it may be doubted again
}

// Exists reports whether the Scripter can subscribe.
func (l *listener) Exists() bool {
	_, can := l.node.scripter.(core.Subscriber)
	return can
}

// Listen counts a user in, and subscribes for the first.
func (l *listener) Listen() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.users++
	if l.quit == nil && l.Exists() {
		ctx, quit := context.WithCancel(context.Background())
		l.quit, l.ended = quit, make(chan struct{})
		go l.run(ctx, l.ended)
	}
}

// Unlisten counts a user out; the subscription outlasts the last by a while.
func (l *listener) Unlisten() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.users--
	switch {
	case l.users > 0 || l.quit == nil:
	case l.idle != nil:
		l.idle.Reset(linger)
	default:
		l.idle = time.AfterFunc(linger, func() { l.end(false) })
	}
}

// end ends the subscription if it has no user, or anyway. It returns what is closed when its goroutine has ended; nil: there was none.
func (l *listener) end(anyway bool) chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.quit != nil && (anyway || l.users == 0) {
		l.quit()
		l.quit, l.renew = nil, nil
		l.Live.Store(false)
	}
	if anyway && l.idle != nil {
		l.idle.Stop()
	}
	return l.ended
}

// stop ends the subscription and waits for that, at most until ctx ends.
func (l *listener) stop(ctx context.Context) {
	if ended := l.end(true); ended != nil {
		await(ctx, ended)
	}
}

// run subscribes again and again, until ctx ends.
func (l *listener) run(ctx context.Context, ended chan struct{}) {
	defer close(ended)
	for backoff, told := time.Duration(0), false; ctx.Err() == nil; { // told: that it is down
		inner, cancel := context.WithCancel(ctx)
		up := false
		err := l.subscribe(inner, func() {
			backoff, up = 0, true
			l.node.Tell(observe.Event{Kind: observe.Subscribed}, false)
			l.turn(ctx, cancel)
		})
		if ctx.Err() != nil {
			err = nil
		} else if inner.Err() != nil {
			err = errDeaf
		}
		cancel()
		if up {
			l.turn(ctx, nil)
		}
		if up || !told && err != nil {
			l.node.Tell(observe.Event{Kind: observe.Unsubscribed, Err: err}, false)
			told = true
		}
		backoff = min(max(2*backoff, 5*time.Millisecond), time.Second)
		select {
		case <-time.After(random.Around(backoff)):
		case <-ctx.Done():
		}
	}
}

// subscribe returns when the subscription has ended, and why: waiters poll meanwhile.
func (l *listener) subscribe(ctx context.Context, ready func()) (err error) {
	defer recovered(&err)
	return l.node.scripter.(core.Subscriber).Subscribe(ctx, l.Channel, ready, func(message string) {
		l.mu.Lock()
		l.doubted = 0
		l.Live.Store(l.renew != nil)
		l.mu.Unlock()
		l.to.Hear(message)
	})
}

// turn notes that a subscription is confirmed, which renew ends; nil: it is gone. After a doubt a new one is believed once; after
// that only a message shows that it hears. Either way a message may have been missed.
func (l *listener) turn(ctx context.Context, renew context.CancelFunc) {
	l.mu.Lock()
	if ctx.Err() == nil { // else the listener may be another goroutine's by now
		defer l.to.Rouse()
		l.renew = renew
		l.Live.Store(renew != nil && l.doubted < 2)
	}
	l.mu.Unlock()
}

// Deaf takes the news that a ticket was called and its waiter, who slept since the
// subscription was confirmed, was not told. The subscription hears nothing: as after a
// failover, when the old primary still serves it. A new one takes its place, at most once
// in doubtPause, and after longer where no message comes: the server may forbid to publish.
func (l *listener) Deaf() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.renew != nil && !now.Before(l.doubt) {
		l.doubt = now.Add(doubtPause << min(l.doubted, 6))
		l.doubted++
		l.renew()
		l.Live.Store(false)
	}
}
