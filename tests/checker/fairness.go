package checker

import (
	"fmt"
	"slices"
)

func checkFairness(acquisitions []Acquisition, rules *Rules) (found []*Violation) {
	fairness := rules.Fairness
	if fairness == nil {
		return nil
	}
	served := slices.DeleteFunc(slices.Clone(acquisitions), func(a Acquisition) bool {
		return a.Requested.IsZero() || a.Granted.IsZero()
	})
	sortByGrant(served)

	for i, waiter := range served {
		if waiter.Requested.Before(rules.From) || (fairness.AppliesTo != nil && !fairness.AppliesTo(waiter)) {
			continue
		}

		var overtakers []Acquisition // the last one first
		cutoff := waiter.Requested.Add(fairness.Slack)
		for j := i - 1; j >= 0 && served[j].Granted.After(cutoff); j-- {
			a := served[j]
			if a.Requested.After(cutoff) && a.Granted.Before(waiter.Granted) && !readTogether(a, waiter) {
				overtakers = append(overtakers, a)
			}
		}
		if n := len(overtakers); n > fairness.MaxOvertakes {
			detail := fmt.Sprintf("the call was overtaken %d times, but the bound is %d", n, fairness.MaxOvertakes)
			found = append(found, newViolation(RuleFairness, overtakers[0].Granted, detail, waiter, overtakers[0]))
		}
	}
	return found
}

// readTogether reports whether both are readers, and first still held the lock when second got it.
func readTogether(first, second Acquisition) bool {
	end := first.End()
	return first.Kind == Shared && second.Kind == Shared && (end.IsZero() || end.After(second.Granted))
}
