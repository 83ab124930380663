package checker

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// A History records the acquisitions of one process. It and its attempts are safe for concurrent use.
type History struct {
	mu       sync.Mutex
	attempts []*Attempt
}

// NewHistory returns an empty history.
func NewHistory() *History { return &History{} }

// A Request describes a call of Lock. The fields are as in [Acquisition].
type Request struct {
	Name, Client  string
	Kind          Kind
	Weight, Limit int
	MinHold       time.Duration
}

// A Lease is the part of a redlatch.Lease that a history uses. If it also has a method Slot() int, the slot is
// recorded.
type Lease interface {
	Context() context.Context
	Token() int64
	ValidUntil() time.Time
}

// An Attempt records the events of one [Acquisition] as they happen.
type Attempt struct {
	mu           sync.Mutex
	record       Acquisition
	lease        Lease       // nil unless the lock is held
	stopWatching func() bool // the lease's context
}

// Begin records that Lock is about to be called.
func (h *History) Begin(r Request) *Attempt {
	a := &Attempt{record: Acquisition{
		Name: r.Name, Client: r.Client, Kind: r.Kind, Weight: r.Weight, Limit: r.Limit, MinHold: r.MinHold,
		Slot: NoSlot, Requested: time.Now(),
	}}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.attempts = append(h.attempts, a)
	return a
}

// GaveUp records that Lock has returned an error. It does nothing after Granted, so it can be deferred.
func (a *Attempt) GaveUp() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.record.waitEnd().IsZero() {
		a.record.GaveUp = time.Now()
	}
}

// Granted records that Lock has returned a lease. If the lease's context ends before Released is called, it is
// recorded as lost. Only the first call has an effect.
func (a *Attempt) Granted(lease Lease) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.record.Granted.IsZero() {
		return
	}

	a.record.Granted, a.record.Token = time.Now(), lease.Token()
	if permit, ok := lease.(interface{ Slot() int }); ok {
		a.record.Slot = permit.Slot()
	}
	a.lease = lease
	a.stopWatching = context.AfterFunc(lease.Context(), func() { a.end(&a.record.Lost) })
}

// Released records that Release is about to be called. It does nothing if the lease has been lost.
func (a *Attempt) Released() { a.end(&a.record.Released) }

// end sets a field of the record to the current time, and reads the lease's deadline for the last time.
func (a *Attempt) end(field *time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lease == nil {
		return
	}

	a.stopWatching()
	*field = time.Now()
	a.record.ValidUntil = a.lease.ValidUntil()
	a.lease = nil
}

func (a *Attempt) snapshot() Acquisition {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lease != nil {
		a.record.ValidUntil = a.lease.ValidUntil()
	}
	return a.record
}

// Acquisitions returns what has been recorded so far, in the order of the requests. A lease that is still held
// appears with its current deadline.
func (h *History) Acquisitions() []Acquisition {
	h.mu.Lock()
	attempts := slices.Clone(h.attempts)
	h.mu.Unlock()

	acquisitions := make([]Acquisition, len(attempts))
	for i, a := range attempts {
		acquisitions[i] = a.snapshot()
	}
	return acquisitions
}

// Check passes what has been recorded so far to [Check]. rules may be nil. If rules.Until is zero, the current
// time is used.
func (h *History) Check(rules *Rules) error {
	r := *cmp.Or(rules, &Rules{})
	if r.Until.IsZero() {
		r.Until = time.Now()
	}
	return Check(h.Acquisitions(), &r)
}
