package checker

import (
	"cmp"
	"iter"
	"slices"
	"time"
)

// An event is a change in the state of one acquisition.
type event struct {
	at    time.Time
	kind  eventKind
	index int // of the acquisition
}

type eventKind int

// Simultaneous events happen in this order. A holder that begins just as another ends does not overlap it.
const (
	holdEnds eventKind = iota
	waitEnds
	holdBegins
	waitBegins
	historyEnds
)

func sortEvents(events []event) []event {
	slices.SortFunc(events, func(a, b event) int {
		return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.kind, b.kind), cmp.Compare(a.index, b.index))
	})
	return events
}

// holdEvents returns the beginning and end of each hold, unsorted.
func holdEvents(acquisitions []Acquisition) (events []event) {
	for i, a := range acquisitions {
		if !a.wasHeld() {
			continue
		}
		events = append(events, event{a.Granted, holdBegins, i})
		if end := a.End(); !end.IsZero() {
			events = append(events, event{end, holdEnds, i})
		}
	}
	return events
}

// grants yields each holder in the order of the grants, together with those that held the lock at that time.
// The slice is valid only during the iteration.
func grants(acquisitions []Acquisition) iter.Seq2[Acquisition, []Acquisition] {
	return func(yield func(Acquisition, []Acquisition) bool) {
		var holders []Acquisition
		for _, e := range sortEvents(holdEvents(acquisitions)) {
			a := acquisitions[e.index]
			if e.kind == holdEnds {
				i := slices.Index(holders, a)
				holders = slices.Delete(holders, i, i+1)
				continue
			}
			if !yield(a, holders) {
				return
			}
			holders = append(holders, a)
		}
	}
}
