// Package dispatch delivers events to the user's observer without ever making a lock wait for it.
package dispatch

import (
	"context"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
)

// A Queue passes events to an observer, one at a time and in order. It has a goroutine only while
// it has events. A nil Queue discards them.
type Queue struct {
	observer func(observe.Event)

	mu      sync.Mutex
	events  []observe.Event
	dropped int           // events discarded since the last one that was queued
	drained chan struct{} // closed when the delivering goroutine exits; nil if there is none

	// These belong to the delivering goroutine.
	delivering []observe.Event
	panicked   bool
}

// NewQueue returns a queue for observer, or nil if observer is nil.
func NewQueue(observer func(observe.Event)) *Queue {
	if observer == nil {
		return nil
	}
	return &Queue{observer: observer}
}

// Emit queues e unless too many events are queued already, and reports whether it did.
func (q *Queue) Emit(e observe.Event) bool { return q.add(e, false) }

// EmitAlways queues e regardless of the limit. It is for an event that ends something whose start
// the observer has seen, so that gauges and spans stay balanced.
func (q *Queue) EmitAlways(e observe.Event) bool { return q.add(e, true) }

func (q *Queue) add(e observe.Event, always bool) bool {
	if q == nil {
		return false
	}
	if e.Time.IsZero() {
		e.Time = time.Now()
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.events) >= tuning.MaxQueuedEvents && !always {
		q.dropped++
		return false
	}
	q.reportDroppedLocked()
	q.events = append(q.events, e)

	if q.drained == nil {
		q.drained = make(chan struct{})
		time.AfterFunc(tuning.EventDelay, q.deliverAll)
	}
	return true
}

func (q *Queue) reportDroppedLocked() {
	if q.dropped > 0 {
		q.events = append(q.events, observe.Event{Kind: observe.Dropped, Time: time.Now(), Node: -1, Count: q.dropped})
		q.dropped = 0
	}
}

// deliverAll calls the observer until the queue is empty.
func (q *Queue) deliverAll() {
	finished := false
	defer func() {
		if !finished { // the observer called runtime.Goexit, as testing.T.FailNow does
			go q.deliverAll()
		}
	}()

	for len(q.delivering) > 0 || q.takeEvents() {
		e := q.delivering[0]
		q.delivering[0], q.delivering = observe.Event{}, q.delivering[1:]
		q.deliver(e)
	}
	finished = true
}

// takeEvents moves the queued events to q.delivering. If there are none, it returns false and the
// delivering goroutine must exit.
func (q *Queue) takeEvents() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.reportDroppedLocked()
	if len(q.events) == 0 {
		close(q.drained)
		q.drained = nil
		return false
	}
	q.delivering, q.events = q.events, nil
	return true
}

func (q *Queue) deliver(e observe.Event) {
	defer func() {
		if p := recover(); p != nil && !q.panicked {
			q.panicked = true
			failure.LogPanic("redlatch: the observer panicked; further panics will not be logged", p, "event", e.Kind)
		}
	}()
	q.observer(e)
}

// Flush waits until the observer has received every queued event, or until ctx ends.
func (q *Queue) Flush(ctx context.Context) {
	if q == nil {
		return
	}
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()

	if drained != nil {
		select {
		case <-drained:
		case <-ctx.Done():
		}
	}
}
