package workload

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/redlatch/redlatch/tests/checker"
)

// An Event is something that a worker reports. Exactly one field is set. It can be sent as JSON.
type Event struct {
	Record    *Record    `json:",omitempty"` // replaces the earlier versions of the same record
	Count     string     `json:",omitempty"` // names something that has happened; see [Counts]
	Violation *Violation `json:",omitempty"`
}

// A Record describes one attempt to acquire one lock.
type Record struct {
	checker.Acquisition
	ID      int64     // unique among the records of a client
	Refused bool      // TryLock reported that another client held the lock or was waiting for it
	Wrote   time.Time // when the holder's write reached the register; see register.go
}

// A Violation is a broken promise.
type Violation struct {
	Rule string // one of the constants below, or of those in package checker
	Text string
}

// The rules that the workload checks in addition to those of package checker.
const (
	RuleContext      = "context"      // a lease's context was live when the next holder got the lock
	RuleRegister     = "register"     // fencing tokens failed to protect a resource
	RuleAPI          = "API"          // a result was undocumented, untrue or late
	RuleAvailability = "availability" // a call failed or a lease was lost without a reason
	RuleLeftovers    = "leftovers"    // a key lasts for too long
)

// NewViolation returns the event for a violation that has happened just now.
func NewViolation(rule, format string, args ...any) Event {
	prefix := fmt.Sprintf("%s violation at %s: ", rule, time.Now().UTC().Format("15:04:05.000000"))
	return Event{Violation: &Violation{Rule: rule, Text: prefix + fmt.Sprintf(format, args...)}}
}

func (v Violation) String() string { return v.Text }

// DependsOnSpeed reports whether a machine that is too busy could have caused the violation.
func (v Violation) DependsOnSpeed() bool {
	return slices.Contains([]string{RuleAvailability, checker.RuleWait, checker.RuleIdle, checker.RuleFairness}, v.Rule)
}

// maxViolations limits how many violations of one rule a ledger accepts from workers.
const maxViolations = 10

// A Ledger collects events and verifies them. The zero value is ready to use, and is safe for concurrent use.
type Ledger struct {
	mu         sync.Mutex
	records    []Record
	index      map[recordKey]int
	counts     Counts
	violations []Violation
	byRule     map[string]int
}

type recordKey struct {
	client string
	id     int64
}

// Add adds an event.
func (l *Ledger) Add(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.index == nil {
		l.index, l.counts, l.byRule = map[recordKey]int{}, Counts{}, map[string]int{}
	}

	switch {
	case e.Record != nil:
		key := recordKey{e.Record.Client, e.Record.ID}
		if i, exists := l.index[key]; exists {
			l.records[i] = *e.Record
		} else {
			l.index[key] = len(l.records)
			l.records = append(l.records, *e.Record)
		}
	case e.Violation != nil:
		if l.byRule[e.Violation.Rule]++; l.byRule[e.Violation.Rule] <= maxViolations {
			l.violations = append(l.violations, *e.Violation)
		}
	default:
		l.counts[e.Count]++
	}
}

// Check returns all violations, and the counts of what has happened. If rules has bounds, the clients must have
// stopped, and none may have been killed in the period to which the bounds apply. edit, if not nil, may change each
// record before it is checked.
func (l *Ledger) Check(rules checker.Rules, edit func(*Record)) ([]Violation, Counts) {
	l.mu.Lock()
	defer l.mu.Unlock()

	var history []checker.Acquisition
	byName := map[string][]Record{}
	for _, r := range l.records {
		if r.Granted.IsZero() && r.GaveUp.IsZero() {
			continue // its process was killed
		}
		if edit != nil {
			edit(&r)
		}
		history = append(history, r.Acquisition)
		byName[r.Name] = append(byName[r.Name], r)
	}

	violations, counts := slices.Clone(l.violations), Counts{}
	counts.Add(l.counts)
	if err := checker.Check(history, &rules); err != nil {
		for _, e := range err.(interface{ Unwrap() []error }).Unwrap() {
			violations = append(violations, Violation{Rule: e.(*checker.Violation).Rule, Text: e.Error()})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		violations = append(violations, checkRegister(byName[name], counts)...)
		violations = append(violations, checkRefusals(byName[name], rules)...)
	}
	return violations, counts
}

// checkRefusals finds a TryLock that was refused although no other client had held or wanted the lock for as long
// as it may take to hand a lock over.
func checkRefusals(records []Record, rules checker.Rules) []Violation {
	for _, try := range records {
		if rules.MaxIdle == 0 || !try.Refused || try.Requested.Before(rules.From) {
			continue
		}

		since := try.Requested.Add(-rules.MaxIdle)
		explains := func(other Record) bool {
			endedRecently := other.GaveUp.After(since) || other.End().After(since)
			return other != try && !other.Requested.After(try.GaveUp) && endedRecently
		}
		if !slices.ContainsFunc(records, explains) {
			return []Violation{{RuleAvailability, "TryLock was refused for an unused lock:\n\t" + try.String()}}
		}
	}
	return nil
}
