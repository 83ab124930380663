package checker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Rules adds bounds on waiting to the safety checks. A field that is zero or nil adds no bound.
type Rules struct {
	// From and Until delimit the period to which the bounds apply. A zero From means the whole history. Calls
	// that are still waiting count as having waited until Until; if that is zero, MaxWait ignores them. Fairness
	// applies to every call that started at or after From and got the lock, regardless of Until.
	From, Until time.Time

	// MaxWait bounds the time that a call waits, whether or not it gets the lock in the end.
	MaxWait time.Duration

	// MaxIdle bounds the time for which calls are waiting although the lock could be granted to
	// whichever of them is next.
	MaxIdle time.Duration

	// Fairness bounds how many later calls may get the lock before a waiter.
	Fairness *Fairness
}

// Fairness bounds how often a waiter is overtaken.
type Fairness struct {
	// MaxOvertakes is how many later calls may get the lock before a waiter does; 0 allows none. A reader
	// does not overtake another reader with which it then shares the lock.
	MaxOvertakes int

	// Slack is how long after the waiter a call may start and still get the lock first without overtaking it.
	// It must cover the time that a request takes to reach the queue.
	Slack time.Duration

	// AppliesTo selects the waiters to which the bound applies. If it is nil, it applies to all.
	AppliesTo func(Acquisition) bool
}

// The values of [Violation].Rule.
const (
	RuleExclusion = "exclusion"    // two holders that exclude each other overlapped
	RuleCapacity  = "capacity"     // more permits were held than the limit allows
	RuleSlot      = "slot"         // two holders had the same slot
	RuleKinds     = "kinds"        // one name was recorded both for a lock and for a semaphore
	RuleUnique    = "token-unique" // a token was issued twice
	RuleOrder     = "token-order"  // a later grant had a lower token
	RuleWait      = "wait"         // Rules.MaxWait was exceeded
	RuleIdle      = "idle"         // Rules.MaxIdle was exceeded
	RuleFairness  = "fairness"     // Rules.Fairness was exceeded
)

// A Violation is one case in which a lock broke a rule.
type Violation struct {
	Rule         string
	Name         string    // of the lock
	At           time.Time // when the rule was broken
	Detail       string
	Acquisitions []Acquisition // those involved
	More         int           // how many similar violations after this one were left out
}

// Error describes the violation in one line, followed by a line for each acquisition.
func (v *Violation) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s violation on %q at %s: %s", v.Rule, v.Name, formatTime(v.At), v.Detail)
	for _, a := range v.Acquisitions {
		fmt.Fprintf(&b, "\n\t%v", a)
	}
	if v.More > 0 {
		fmt.Fprintf(&b, "\n\tand %d similar violations", v.More)
	}
	return b.String()
}

func newViolation(rule string, at time.Time, detail string, involved ...Acquisition) *Violation {
	return &Violation{Rule: rule, Name: involved[0].Name, At: at, Detail: detail, Acquisitions: involved}
}

// maxReported limits the violations of one rule on one lock, since a single bug can cause thousands.
const maxReported = 10

// checks are applied to the acquisitions of each lock.
var checks = []func([]Acquisition, *Rules) []*Violation{
	checkKinds, checkExclusion, checkCapacity, checkSlots, checkTokensAreUnique, checkTokenOrder,
	checkWaits, checkIdleTime, checkFairness,
}

// Check verifies the acquisitions, which may be in any order. rules may be nil. The error joins a [*Violation]
// for each time that a rule was broken, up to ten per rule and lock.
func Check(acquisitions []Acquisition, rules *Rules) error {
	rules = cmp.Or(rules, &Rules{})
	byName := map[string][]Acquisition{}
	for _, a := range acquisitions {
		byName[a.Name] = append(byName[a.Name], a)
	}

	var errs []error
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		for _, check := range checks {
			found := check(byName[name], rules)
			if more := len(found) - maxReported; more > 0 {
				found = found[:maxReported]
				found[maxReported-1].More = more
			}
			for _, v := range found {
				errs = append(errs, v)
			}
		}
	}
	return errors.Join(errs...)
}
