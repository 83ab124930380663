package checker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"
)

// withTokens returns the acquisitions whose tokens are to be checked, in the order of their grants.
func withTokens(acquisitions []Acquisition) (fenced []Acquisition) {
	for _, a := range acquisitions {
		if !a.Granted.IsZero() && a.Token != 0 {
			fenced = append(fenced, a)
		}
	}
	sortByGrant(fenced)
	return fenced
}

// sortByGrant puts simultaneous grants, which happen in virtual time, in the order of their tokens.
func sortByGrant(acquisitions []Acquisition) {
	slices.SortStableFunc(acquisitions, func(a, b Acquisition) int {
		return cmp.Or(a.Granted.Compare(b.Granted), cmp.Compare(a.Token, b.Token))
	})
}

func checkTokensAreUnique(acquisitions []Acquisition, _ *Rules) (found []*Violation) {
	byToken := map[int64]Acquisition{}
	for _, a := range withTokens(acquisitions) {
		if first, seen := byToken[a.Token]; seen {
			detail := fmt.Sprintf("token %d was issued twice", a.Token)
			found = append(found, newViolation(RuleUnique, a.Granted, detail, first, a))
		}
		byToken[a.Token] = a
	}
	return found
}

// checkTokenOrder compares permits only within a slot. A caller may get a grant that was already in flight when it
// called, whose token is then lower than that of a permit in another slot.
func checkTokenOrder(acquisitions []Acquisition, _ *Rules) (found []*Violation) {
	bySlot := map[int][]Acquisition{}
	for _, a := range withTokens(acquisitions) {
		if a.Kind != Permit || a.Slot != NoSlot {
			bySlot[a.Slot] = append(bySlot[a.Slot], a)
		}
	}
	for _, slot := range slices.Sorted(maps.Keys(bySlot)) {
		found = append(found, findLowerTokens(bySlot[slot])...)
	}
	return found
}

// findLowerTokens checks acquisitions that are in the order of their grants.
func findLowerTokens(fenced []Acquisition) (found []*Violation) {
	highest := make([]int, len(fenced)) // highest[i] is the index of the highest token in fenced[:i+1]

	for i, a := range fenced {
		highest[i] = i
		if i > 0 && fenced[highest[i-1]].Token > a.Token {
			highest[i] = highest[i-1]
		}

		cutoff := grantedNoEarlierThan(a)
		earlier := sort.Search(i, func(j int) bool { return fenced[j].Granted.After(cutoff) })
		if earlier == 0 {
			continue
		}
		if previous := fenced[highest[earlier-1]]; previous.Token > a.Token {
			detail := fmt.Sprintf("token %d came after token %d", a.Token, previous.Token)
			found = append(found, newViolation(RuleOrder, a.Granted, detail, previous, a))
		}
	}
	return found
}

// grantedNoEarlierThan returns a time such that every grant up to then has to have a lower token than a.
//
// Exclusive holders follow each other, so that is normally the time of the grant. But permits are granted
// concurrently, and a process may stall until its lease has expired before it records the grant. In these
// cases, all that is known is that the grant came after the request.
func grantedNoEarlierThan(a Acquisition) time.Time {
	recordedLate := !a.ValidUntil.IsZero() && a.ValidUntil.Before(a.Granted)
	if a.Kind == Permit || recordedLate {
		return a.Requested
	}
	return a.Granted
}
