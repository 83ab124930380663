package checker

import (
	"fmt"
	"strings"
	"time"
)

// Kind says which other holders an acquisition excludes.
type Kind string

const (
	Exclusive Kind = "exclusive" // a mutex or a writer, which excludes everyone
	Shared    Kind = "shared"    // a reader, which excludes writers
	Permit    Kind = "permit"    // some permits of a semaphore
)

// NoSlot is the Slot of an acquisition that has none.
const NoSlot = -1

// An Acquisition is the record of one call of Lock, and of the lease that it returned. A zero time means that
// the event did not happen or is unknown.
type Acquisition struct {
	// Name identifies the lock. Locks that do not exclude each other need different names, such as
	// "mutex:orders" and "semaphore:orders".
	Name   string
	Client string // appears in reports
	Kind   Kind

	Weight int // the number of permits; 0 counts as 1
	Limit  int // the semaphore's limit; 0 leaves it unchecked
	Slot   int // the permit's slot, or NoSlot

	MinHold time.Duration // how long after the grant others stay out, even if the lease has ended
	Token   int64         // the fencing token, or 0 if there is none or it was not read

	Requested  time.Time // Lock was called
	GaveUp     time.Time // Lock returned an error
	Granted    time.Time // Lock returned a lease
	Released   time.Time // Release was about to be called
	Lost       time.Time // the lease's context ended before that
	ValidUntil time.Time // the lease's last deadline
}

// End returns when the acquisition stopped excluding others: the earliest of Released, Lost and ValidUntil,
// or the end of MinHold if that is later. It returns the zero time if the lock is held indefinitely.
func (a Acquisition) End() time.Time {
	end := earliest(a.Released, a.Lost, a.ValidUntil)
	if end.IsZero() || a.MinHold <= 0 {
		return end
	}
	return latest(end, a.Granted.Add(a.MinHold))
}

// String describes the acquisition in one line.
func (a Acquisition) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s by %s", a.Kind, a.Name, a.Client)
	if a.Kind == Permit {
		fmt.Fprintf(&b, ", %d of %d permits", a.weight(), a.Limit)
	}
	if a.Kind == Permit && a.Slot != NoSlot {
		fmt.Fprintf(&b, ", slot %d", a.Slot)
	}
	if a.MinHold > 0 {
		fmt.Fprintf(&b, ", minimum hold %v", a.MinHold)
	}
	if a.Token != 0 {
		fmt.Fprintf(&b, ", token %d", a.Token)
	}

	writeTime := func(event string, t time.Time) {
		if !t.IsZero() {
			fmt.Fprintf(&b, ", %s %s", event, formatTime(t))
		}
	}
	writeTime("requested", a.Requested)
	writeTime("gave up", a.GaveUp)
	writeTime("granted", a.Granted)
	writeTime("released", a.Released)
	writeTime("lost", a.Lost)
	writeTime("valid until", a.ValidUntil)
	return b.String()
}

func (a Acquisition) weight() int { return max(a.Weight, 1) }

// wasHeld reports whether the acquisition excluded others for any time at all.
func (a Acquisition) wasHeld() bool {
	end := a.End()
	return !a.Granted.IsZero() && (end.IsZero() || end.After(a.Granted))
}

// waitEnd returns when Lock returned, or the zero time if it has not.
func (a Acquisition) waitEnd() time.Time { return earliest(a.Granted, a.GaveUp) }

// earliest returns the earliest of the times that are not zero, or the zero time if they all are.
func earliest(times ...time.Time) (first time.Time) {
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func formatTime(t time.Time) string { return t.UTC().Format("15:04:05.000000") }
