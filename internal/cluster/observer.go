package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/redlatch/redlatch/observe"
)

// maxEvents is how many events wait for an observer that is slower than what happens.
const maxEvents = 1 << 14

// breath is how long the first event waits for others: to wake a goroutine for each would cost callers more
// than what it does.
const breath = time.Millisecond

// An observer hands events to the user's function. It has a goroutine while there are any, so that
// nobody else waits for that function, whatever it does.
type observer struct {
	tell func(observe.Event) // nil: there is none

	mu     sync.Mutex // comes after all others
	events []observe.Event
	missed int           // events, since the last that was kept
	still  chan struct{} // closed when the goroutine has ended; nil: it is not there

	now      []observe.Event // that the goroutine has taken; its own
	panicked bool
}

// Exists reports whether anybody wants to be told of events.
func (o *observer) Exists() bool { return o.tell != nil }

// Tell tells the observer of an event, and reports whether it will know. If too many events wait already it
// will not, unless it must: since it knows what has begun, it is told how that ends.
func (o *observer) Tell(e observe.Event, must bool) bool {
	e.Time = time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.events) >= maxEvents && !must {
		o.missed++
		return false
	}
	if o.missed > 0 {
		o.events = append(o.events, observe.Event{Kind: observe.Missed, Time: e.Time, Node: -1, Count: o.missed})
		o.missed = 0
	}
	o.events = append(o.events, e)
	if o.still == nil {
		o.still = make(chan struct{})
		time.AfterFunc(breath, o.work)
	}
	return true
}

// work calls the user's function until there are no more events.
func (o *observer) work() {
	done := false
	defer func() {
		if !done { // the function has ended its goroutine, as a test's FailNow does
			go o.work()
		}
	}()
	for len(o.now) > 0 || o.take() {
		e := o.now[0]
		o.now[0], o.now = observe.Event{}, o.now[1:]
		o.call(e)
	}
	done = true
}

// take takes the events that wait, and counts the goroutine out where there are none.
func (o *observer) take() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.now, o.events = o.events, nil
	if len(o.now) == 0 {
		close(o.still)
		o.still = nil
	}
	return len(o.now) > 0
}

func (o *observer) call(e observe.Event) {
	defer func() {
		if p := recover(); p != nil && !o.panicked {
			o.panicked = true
			slog.Error("redlatch: the observer panicked, and is told on: this is not logged again",
				"event", e.Kind, "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
		}
	}()
	o.tell(e)
}

// await returns when the observer has been told all there is, or ctx ends.
func (o *observer) await(ctx context.Context) {
	o.mu.Lock()
	still := o.still
	o.mu.Unlock()
	if still != nil {
		await(ctx, still)
	}
}

// Tell tells the observer of an event about this node.
func (n *Node) Tell(e observe.Event, must bool) bool {
	if !n.set.Observer.Exists() {
		return false
	}
	e.Node, e.Addr = n.index, n.addr()
	return n.set.Observer.Tell(e, must)
}
