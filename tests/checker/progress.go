package checker

import (
	"fmt"
	"slices"
	"time"
)

func checkWaits(acquisitions []Acquisition, rules *Rules) (found []*Violation) {
	if rules.MaxWait <= 0 {
		return nil
	}
	for _, a := range acquisitions {
		start, end := latest(a.Requested, rules.From), earliest(a.waitEnd(), rules.Until)
		if waited := end.Sub(start); !a.Requested.IsZero() && !end.IsZero() && waited > rules.MaxWait {
			detail := fmt.Sprintf("the call waited for %v, but the bound is %v", waited, rules.MaxWait)
			found = append(found, newViolation(RuleWait, start.Add(rules.MaxWait), detail, a))
		}
	}
	return found
}

func checkIdleTime(acquisitions []Acquisition, rules *Rules) (found []*Violation) {
	if rules.MaxIdle <= 0 {
		return nil
	}
	events := append(holdEvents(acquisitions), waitEvents(acquisitions)...)
	if !rules.Until.IsZero() {
		events = append(events, event{at: rules.Until, kind: historyEnds})
	}

	var (
		used      int           // the total weight of the holders
		waiters   []Acquisition // in the order of their requests
		idleSince time.Time     // zero while the lock is not idle
	)
	for _, e := range sortEvents(events) {
		if idle := e.at.Sub(idleSince); !idleSince.IsZero() && idle > rules.MaxIdle && e.kind != waitBegins {
			detail := fmt.Sprintf("the lock was free for %v while a call waited; the bound is %v", idle, rules.MaxIdle)
			found = append(found, newViolation(RuleIdle, idleSince.Add(rules.MaxIdle), detail, waiters[0]))
			idleSince = e.at
		}

		a := acquisitions[e.index]
		switch e.kind {
		case historyEnds:
			return found
		case holdBegins:
			used += a.weight()
		case holdEnds:
			used -= a.weight()
		case waitBegins:
			waiters = append(waiters, a)
		case waitEnds:
			i := slices.Index(waiters, a)
			waiters = slices.Delete(waiters, i, i+1)
		}

		switch served := e.kind == waitEnds && !a.Granted.IsZero(); {
		case len(waiters) == 0 || !hasRoomForAny(waiters, used):
			idleSince = time.Time{}
		case idleSince.IsZero() || served:
			idleSince = latest(e.at, rules.From)
		default: // the time before the oldest remaining waiter came does not count
			idleSince = latest(idleSince, waiters[0].Requested)
		}
	}
	return found
}

// waitEvents returns the beginning and end of each wait, unsorted.
func waitEvents(acquisitions []Acquisition) (events []event) {
	for i, a := range acquisitions {
		end := a.waitEnd()
		if a.Requested.IsZero() || (!end.IsZero() && !end.After(a.Requested)) {
			continue
		}
		events = append(events, event{a.Requested, waitBegins, i})
		if !end.IsZero() {
			events = append(events, event{end, waitEnds, i})
		}
	}
	return events
}

// hasRoomForAny reports whether the lock could be granted, no matter which of the waiters is next. A fair
// semaphore keeps small requests waiting behind a large one.
func hasRoomForAny(waiters []Acquisition, used int) bool {
	doesNotFit := func(a Acquisition) bool { return a.Kind != Permit || used+a.weight() > a.Limit }
	return used == 0 || !slices.ContainsFunc(waiters, doesNotFit)
}
