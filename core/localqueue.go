package core

import (
	"container/list"
	"errors"
	"time"

	"github.com/redlatch/redlatch/internal/solo"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
)

// A localQueue holds the goroutines of this process that wait for one lock, so that the servers see only as
// many waiters as could hold it at once: one for a mutex, and never more than tuning.MaxWaitersPerLock.
//
// The waiting is done by delegates, which belong to the queue rather than to a caller, as dials do in
// net/http: when one succeeds, the first caller with the same timing (the TTL and the other LockOptions) gets
// the lease. A caller that gives up therefore does not cost the process its position on the servers.
//
// Client.mu guards all fields.
type localQueue struct {
	key      queueKey
	resource *Resource // of the caller that created the queue; the others' differ only in their timing

	callers   list.List // of *caller, in arrival order
	groups    map[timing]*callerGroup
	delegates []*delegate // oldest first
	cohort    *cohort     // while set, callers get the lock from its holder, and there are no delegates
	reason    error       // why the callers are waiting: ErrNotAcquired, the latest failure, or nil if unknown
}

// A queueKey identifies one way of holding one lock.
type queueKey struct {
	holdersKey string
	kind       *Kind
	mode       string
	solo       bool // the callers must not form a cohort; see package solo
}

// A callerGroup is those callers of a localQueue that have the same timing, so that a lock which was acquired
// for one of them suits them all. Most queues have a single group.
type callerGroup struct {
	resource  *Resource // has the group's timing
	callers   int
	delegates int // at most as many as callers, once the queue has been rebalanced
}

// queuedCaller is the part of a caller that its localQueue uses. Client.mu guards it until the caller has been
// removed from the queue.
type queuedCaller struct {
	element *list.Element // nil once the caller has been removed; then ready receives its outcome
	ready   chan outcome
	group   *callerGroup

	contended        bool      // the call has had to wait for another holder or waiter
	waitingSince     time.Time // when the Waiting event was emitted; zero if it was not
	reportedPosition int       // the Position of the last Moved event
}

type outcome struct {
	lease *Lease
	err   error
}

// wait queues c behind the other callers in this process, and returns when it has the lock, its context ends or
// the queue fails it.
//
// If c's context already carries a lease on the lock, c could end up waiting for itself. So it fails with
// ErrDeadlock if the lock has no room for both, and skips the queue if it is a reader (a Weight of 0).
func (r *Resource) wait(c *caller) (*Lease, error) {
	switch own := liveLeasesOn(c.ctx, r); {
	case len(own) > 0 && !hasRoomBeside(r, own):
		return nil, deadlockError(own[0])
	case len(own) > 0 && r.spec.Weight == 0:
		return r.readAgain(c, own[0])
	}

	q, err := r.enqueue(c)
	if err != nil {
		return nil, err
	}

	select {
	case o := <-c.ready:
		return o.lease, o.err
	case <-c.ctx.Done():
		return q.leave(c)
	}
}

// readAgain acquires a read lock for a caller that already has one. It must not wait, because only a writer can be
// in its way, and that writer is waiting for the first lease.
func (r *Resource) readAgain(c *caller, first *Lease) (*Lease, error) {
	lease, err := r.try(c)
	if errors.Is(err, ErrNotAcquired) {
		return nil, deadlockError(first)
	}
	return lease, err
}

// enqueue adds c to the lock's queue, which it creates if necessary.
func (r *Resource) enqueue(c *caller) (*localQueue, error) {
	key := queueKey{r.keys[0], r.spec.Kind, r.spec.Mode, solo.Requested(c.ctx)}
	c.ready = make(chan outcome, 1)

	client := r.client
	client.mu.Lock()
	defer client.mu.Unlock()
	if client.draining.Load() {
		return nil, errClientClosed
	}

	q := client.queues[key]
	if q == nil {
		q = &localQueue{key: key, resource: r, groups: map[timing]*callerGroup{}}
		client.queues[key] = q
	}
	q.addLocked(c)
	if q.reason == ErrNotAcquired { // markContendedLocked stores it unwrapped
		q.markContendedLocked()
	}
	q.rebalanceLocked()
	return q, nil
}

// leave removes a caller whose context has ended.
func (q *localQueue) leave(c *caller) (*Lease, error) {
	client := q.resource.client
	client.mu.Lock()
	if c.element == nil { // it got its outcome just as the context ended
		client.mu.Unlock()
		o := <-c.ready
		return o.lease, o.err
	}
	q.removeLocked(c)
	canceled := q.rebalanceLocked()
	reason := q.reason
	client.mu.Unlock()

	// Wait until the canceled delegates have started their releases, which takes no round trip. A TryLock that
	// follows this call is then sent after those releases, instead of being refused because of a delegate.
	for _, d := range canceled {
		d.running.Wait()
	}
	return nil, q.resource.interrupted(c.ctx, c.start, reason)
}

func (q *localQueue) addLocked(c *caller) {
	c.element = q.callers.PushBack(c)

	c.group = q.groups[*c.resource.timing]
	if c.group == nil {
		c.group = &callerGroup{resource: c.resource}
		q.groups[*c.resource.timing] = c.group
	}
	c.group.callers++
}

func (q *localQueue) removeLocked(c *caller) {
	q.callers.Remove(c.element)
	c.element = nil

	c.group.callers--
	if c.group.callers == 0 {
		delete(q.groups, *c.resource.timing)
	}
}

// takeLocked removes and returns the first caller with the given timing, or nil if there is none.
func (q *localQueue) takeLocked(t *timing) *caller {
	group := q.groups[*t]
	if group == nil {
		return nil
	}
	c := q.findLocked(func(c *caller) bool { return c.group == group })
	q.removeLocked(c)
	return c
}

// findLocked returns the first caller that matches, or nil.
func (q *localQueue) findLocked(matches func(*caller) bool) *caller {
	for e := q.callers.Front(); e != nil; e = e.Next() {
		if c := e.Value.(*caller); matches(c) {
			return c
		}
	}
	return nil
}

// frontLocked returns the first caller, or nil.
func (q *localQueue) frontLocked() *caller {
	if front := q.callers.Front(); front != nil {
		return front.Value.(*caller)
	}
	return nil
}

// rebalanceLocked cancels surplus delegates, and starts delegates for the callers at the front of the queue. It
// returns the canceled delegates. It removes the queue from the client when it is no longer needed.
func (q *localQueue) rebalanceLocked() (canceled []*delegate) {
	for i := len(q.delegates) - 1; i >= 0; i-- { // the newest have the worst positions
		if d := q.delegates[i]; d.group.delegates > d.group.callers {
			d.cancel()
			q.removeDelegateLocked(d)
			canceled = append(canceled, d)
		}
	}

	demand := min(q.callers.Len(), q.resource.maxHolders(), tuning.MaxWaitersPerLock)
	if q.cohort != nil {
		demand = 0
	}
	for i := 0; len(q.delegates) < demand; i++ {
		// A delegate's TTL cannot change. So if one was canceled while callers with another TTL remain, its
		// replacement presents the same ticket, which keeps the process's position in the nodes' queues.
		var inherited queueTicket
		if i < len(canceled) {
			inherited = canceled[i].ticket
		}
		next := q.findLocked(func(c *caller) bool { return c.group.delegates < c.group.callers })
		q.startDelegateLocked(next.group, inherited)
	}

	if client := q.resource.client; q.callers.Len() == 0 && q.cohort == nil && client.queues[q.key] == q {
		delete(client.queues, q.key)
	}
	return canceled
}

// maxHolders returns how many holders with r's Spec fit into the lock at once. Readers have no limit, so for
// them it returns the most delegates that a queue may have.
func (r *Resource) maxHolders() int {
	if r.spec.Weight == 0 {
		return tuning.MaxWaitersPerLock
	}
	return r.spec.Capacity / r.spec.Weight
}

// markContendedLocked records that every caller is waiting for another holder or waiter.
func (q *localQueue) markContendedLocked() {
	q.reason = ErrNotAcquired

	// New callers join at the back, so stop at the first one that is already marked.
	events := q.resource.client.events
	for e := q.callers.Back(); e != nil && !e.Value.(*caller).contended; e = e.Prev() {
		c := e.Value.(*caller)
		c.contended = true
		if events != nil && events.Emit(c.resource.event(c.ctx, observe.Event{Kind: observe.Waiting})) {
			c.waitingSince = time.Now()
		}
	}
}

// failCallersLocked ends the calls that shouldFail selects.
func (q *localQueue) failCallersLocked(err error, shouldFail func(*caller) bool) {
	for e := q.callers.Front(); e != nil; {
		c := e.Value.(*caller)
		e = e.Next()
		if shouldFail(c) {
			q.removeLocked(c)
			c.ready <- outcome{err: err}
		}
	}
	q.rebalanceLocked()
}
