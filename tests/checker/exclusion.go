package checker

import (
	"fmt"
	"slices"
)

// checkKinds finds a mistake in the history itself: locks and permits cannot be compared with each other.
func checkKinds(acquisitions []Acquisition, _ *Rules) []*Violation {
	first := acquisitions[0]
	for _, a := range acquisitions {
		if (a.Kind == Permit) != (first.Kind == Permit) {
			return []*Violation{newViolation(RuleKinds, a.Granted, "a lock and a semaphore share a name", first, a)}
		}
	}
	return nil
}

func checkExclusion(acquisitions []Acquisition, _ *Rules) (found []*Violation) {
	for a, holders := range grants(acquisitions) {
		i := slices.IndexFunc(holders, func(h Acquisition) bool { return h.Kind == Exclusive || a.Kind == Exclusive })
		if i < 0 {
			continue
		}

		detail := "two holders overlapped"
		if end := earliest(a.End(), holders[i].End()); !end.IsZero() {
			detail += fmt.Sprintf(" for %v", end.Sub(a.Granted))
		}
		found = append(found, newViolation(RuleExclusion, a.Granted, detail, holders[i], a))
	}
	return found
}

func checkCapacity(acquisitions []Acquisition, _ *Rules) (found []*Violation) {
	for a, holders := range grants(acquisitions) {
		used := a.weight()
		for _, h := range holders {
			used += h.weight()
		}
		if a.Kind == Permit && a.Limit > 0 && used > a.Limit {
			detail := fmt.Sprintf("%d permits were held, but the limit is %d", used, a.Limit)
			found = append(found, newViolation(RuleCapacity, a.Granted, detail, append(slices.Clone(holders), a)...))
		}
	}
	return found
}

func checkSlots(acquisitions []Acquisition, _ *Rules) (found []*Violation) {
	// A slot belongs to a live lease, so a minimum hold time does not keep it.
	leases := slices.Clone(acquisitions)
	for i := range leases {
		leases[i].MinHold = 0
	}

	for a, holders := range grants(leases) {
		for _, h := range holders {
			if a.Kind == Permit && a.Slot != NoSlot && h.Slot == a.Slot {
				detail := fmt.Sprintf("two holders had slot %d", a.Slot)
				found = append(found, newViolation(RuleSlot, a.Granted, detail, h, a))
			}
		}
	}
	return found
}
