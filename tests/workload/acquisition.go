package workload

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/tests/checker"
)

// An acquisition maintains the Record of one attempt to acquire one lock.
//
// A process may be killed at any time, so each version of the record has to be true by itself: it never claims
// the lock for longer than the worker was entitled to it.
type acquisition struct {
	Record
	workload *Workload
	lock     lock

	// These are set once the lock has been granted, and do not change afterwards.
	lease    *redlatch.Lease
	contexts []context.Context // all that the library has derived from the lease
}

// begin records that the worker is about to request l.
func (w *worker) begin(l lock) *acquisition {
	a := &acquisition{Acquisition: l.template, ID: w.lastID.Add(1), workload: w.Workload, lock: l}
	a.Client, a.Slot, a.Requested = w.client.Name, checker.NoSlot, time.Now()
	a.publish()
	return a
}

func (a *acquisition) publish() {
	record := a.Record
	a.workload.emit(Event{Record: &record})
}

func (a *acquisition) gaveUp() {
	a.GaveUp = time.Now()
	a.publish()
}

// heldUntilNow records that the worker has not released the lock yet. Others must stay out even if the lease's
// context has ended, as it does after a revocation, so only the deadline limits that.
func (a *acquisition) heldUntilNow() {
	a.Released = time.Now()
	a.ValidUntil = a.lease.ValidUntil()
	a.publish()
}

// holders tracks the leases in this process, to check that their contexts end before the next holder gets the lock.
// Timestamps could not show that, because a lock can change hands within one instant of virtual time.
type holders struct {
	mu     sync.Mutex
	byName map[string][]*acquisition
}

// add registers a new holder, and checks that there is room for it beside those whose contexts are still live.
func (h *holders) add(a *acquisition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byName == nil {
		h.byName = map[string][]*acquisition{}
	}

	wanted, permitsInUse := a.lock.template, 0
	for _, other := range h.byName[wanted.Name] {
		if !other.hasLiveContext() {
			continue
		}
		held := other.lock.template
		permitsInUse += held.Weight
		conflicts := wanted.Kind == checker.Exclusive || held.Kind == checker.Exclusive ||
			permitsInUse+wanted.Weight > wanted.Limit

		// If the new lease has already ended, this goroutine may have stalled until after the other's grant.
		if conflicts && a.lease.Context().Err() == nil {
			a.workload.violated(RuleContext, "%s got %s while a context of %s was live", a.Client, a.Name, other.Client)
		}
	}
	h.byName[wanted.Name] = append(h.byName[wanted.Name], a)
}

func (h *holders) remove(a *acquisition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.byName[a.Name] = slices.DeleteFunc(h.byName[a.Name], func(other *acquisition) bool { return other == a })
}

func (a *acquisition) hasLiveContext() bool {
	if !a.workload.config.VirtualTime {
		a.lease.ValidUntil() // real timers fire late, so make the lease look at the clock
	}
	return slices.ContainsFunc(a.contexts, func(ctx context.Context) bool { return ctx.Err() == nil })
}
