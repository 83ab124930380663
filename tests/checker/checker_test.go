package checker_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/redlatch/redlatch/tests/checker"
)

var epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }

// at returns the time n milliseconds after the epoch.
func at(n int) time.Time { return epoch.Add(ms(n)) }

// An acquisition has methods that return a modified copy, which keeps the tables short.
type acquisition checker.Acquisition

// held returns an acquisition that was requested a millisecond before its grant.
func held(kind checker.Kind, from, to int) acquisition {
	return acquisition{
		Name: "a", Client: "c", Kind: kind, Slot: checker.NoSlot,
		Requested: at(from - 1), Granted: at(from), Released: at(to), ValidUntil: at(from + 30000),
	}
}

func writer(from, to int) acquisition { return held(checker.Exclusive, from, to) }
func reader(from, to int) acquisition { return held(checker.Shared, from, to) }

func permits(weight, limit, from, to int) acquisition {
	a := held(checker.Permit, from, to)
	a.Weight, a.Limit = weight, limit
	return a
}

func waiting(since int) acquisition {
	return acquisition{Name: "a", Client: "c", Kind: checker.Exclusive, Slot: checker.NoSlot, Requested: at(since)}
}

func (a acquisition) named(name string) acquisition { a.Name = name; return a }
func (a acquisition) token(n int64) acquisition     { a.Token = n; return a }
func (a acquisition) slot(n int) acquisition        { a.Slot = n; return a }
func (a acquisition) minHold(n int) acquisition     { a.MinHold = ms(n); return a }
func (a acquisition) requested(n int) acquisition   { a.Requested = at(n); return a }
func (a acquisition) gaveUp(n int) acquisition      { a.GaveUp = at(n); return a }
func (a acquisition) lost(n int) acquisition        { a.Lost = at(n); return a }
func (a acquisition) validUntil(n int) acquisition  { a.ValidUntil = at(n); return a }

func (a acquisition) forever() acquisition {
	a.Released, a.ValidUntil = time.Time{}, time.Time{}
	return a
}

func check(rules *checker.Rules, history ...acquisition) []*checker.Violation {
	var converted []checker.Acquisition
	for _, a := range history {
		converted = append(converted, checker.Acquisition(a))
	}

	var violations []*checker.Violation
	if err := checker.Check(converted, rules); err != nil {
		for _, e := range err.(interface{ Unwrap() []error }).Unwrap() {
			violations = append(violations, e.(*checker.Violation))
		}
	}
	return violations
}

// expect checks that the history has one violation of the given rule, or none if rule is empty.
func expect(t *testing.T, rule, description string, rules *checker.Rules, history ...acquisition) {
	t.Helper()
	violations := check(rules, history...)
	if rule == "" && len(violations) > 0 || rule != "" && (len(violations) != 1 || violations[0].Rule != rule) {
		t.Errorf("%s: got %v, want %s", description, violations, cmp.Or(rule, "no violation"))
	}
}

const ok = ""

func TestExclusion(t *testing.T) {
	const violated = checker.RuleExclusion
	expect(t, ok, "empty history", nil)
	expect(t, ok, "consecutive writers", nil, writer(0, 10), writer(10, 20))
	expect(t, violated, "overlapping writers", nil, writer(0, 10), writer(9, 20))
	expect(t, violated, "recorded out of order", nil, writer(9, 20), writer(0, 10))
	expect(t, ok, "different locks", nil, writer(0, 10), writer(5, 15).named("b"))
	expect(t, ok, "concurrent readers", nil, reader(0, 10), reader(5, 20), reader(6, 7))
	expect(t, violated, "reader during a writer", nil, writer(0, 10), reader(5, 20))
	expect(t, violated, "writer during the longest reader", nil, reader(0, 100), reader(5, 20), writer(90, 110))
	expect(t, ok, "the deadline ends a hold", nil, writer(0, 50).validUntil(10), writer(10, 20))
	expect(t, ok, "a loss ends a hold", nil, writer(0, 50).lost(10), writer(10, 20))
	expect(t, violated, "a hold without an end", nil, writer(0, 50).forever(), writer(100000, 100001))
	expect(t, violated, "within the minimum hold time", nil, writer(0, 5).minHold(20), writer(19, 30))
	expect(t, ok, "after the minimum hold time", nil, writer(0, 5).minHold(20), writer(20, 30))
	expect(t, ok, "granted after its own deadline", nil, writer(0, 50), writer(20, 30).validUntil(15))
}

func TestPermits(t *testing.T) {
	one := func(from, to int) acquisition { return permits(1, 2, from, to) }
	expect(t, ok, "up to the limit", nil, one(0, 10).slot(0), one(5, 20).slot(1), one(10, 20).slot(0))
	expect(t, checker.RuleCapacity, "one too many", nil, one(0, 10), one(5, 20), one(9, 20))
	expect(t, checker.RuleCapacity, "weights above the limit", nil, permits(2, 3, 0, 10), permits(2, 3, 5, 20))
	expect(t, checker.RuleSlot, "one slot twice", nil, one(0, 10).slot(1), one(5, 20).slot(1))
	expect(t, ok, "the slot of a released lease", nil, one(0, 10).slot(1).minHold(50), one(15, 20).slot(1))
	expect(t, checker.RuleKinds, "also used as a mutex", nil, one(0, 10), writer(50, 60))
}

func TestTokens(t *testing.T) {
	const violated = checker.RuleOrder
	first := writer(10, 20).token(7)
	expect(t, checker.RuleUnique, "repeated", nil, first, writer(20, 30).token(7))
	expect(t, violated, "lower", nil, first, writer(20, 30).token(6), writer(30, 40).token(8))
	expect(t, violated, "lower, after an unread one", nil, first, writer(20, 30), writer(30, 40).token(6))

	stalled := writer(30, 31).token(6)
	expect(t, ok, "recorded after its deadline", nil, first, stalled.requested(0).validUntil(9))
	expect(t, violated, "also requested after the higher one", nil, first, stalled.requested(21).validUntil(29))

	high, low := permits(1, 2, 10, 20).token(2).slot(0), permits(1, 2, 25, 30).token(1)
	expect(t, ok, "permits in different slots", nil, high, low.slot(1))
	expect(t, ok, "permits whose slots are unknown", nil, high.slot(checker.NoSlot), low)
	expect(t, violated, "permits in one slot", nil, high, low.slot(0))
}

func TestMaxWait(t *testing.T) {
	const violated = checker.RuleWait
	rules := &checker.Rules{MaxWait: ms(100)}
	expect(t, ok, "within the bound", rules, writer(100, 200).requested(0))
	expect(t, violated, "granted too late", rules, writer(101, 200).requested(0))
	expect(t, violated, "gave up too late", rules, waiting(0).gaveUp(101))
	expect(t, ok, "counted from From", &checker.Rules{MaxWait: ms(100), From: at(50)}, writer(140, 200).requested(0))
	expect(t, violated, "still waiting", &checker.Rules{MaxWait: ms(100), Until: at(101)}, waiting(0))
}

func TestMaxIdle(t *testing.T) {
	const violated = checker.RuleIdle
	rules := &checker.Rules{MaxIdle: ms(20)}
	first, late := writer(0, 10), writer(31, 40).requested(5)
	expect(t, ok, "handed over in time", rules, first, writer(30, 40).requested(5))
	expect(t, violated, "handed over late", rules, first, late)
	expect(t, violated, "while others give up", rules, first, late, waiting(6).gaveUp(20), waiting(7).gaveUp(25))
	expect(t, ok, "no waiter", rules, first, writer(100, 110))
	expect(t, ok, "instant calls", rules, waiting(5).gaveUp(5), writer(5, 10).requested(5), writer(100, 110))
	expect(t, ok, "before From", &checker.Rules{MaxIdle: ms(20), From: at(15)}, first, late)

	untilEnd := &checker.Rules{MaxIdle: ms(20), Until: at(50)}
	expect(t, violated, "never handed over", untilEnd, first, waiting(5))
	expect(t, ok, "after Until", untilEnd, writer(0, 100), writer(200, 210).requested(45))

	holder, small := permits(1, 2, 0, 50), permits(1, 2, 60, 70).requested(10)
	expect(t, violated, "a permit was free", rules, holder, small)
	expect(t, ok, "behind a larger request", rules, holder, permits(2, 2, 51, 60).requested(5), small)
}

func TestFairness(t *testing.T) {
	const violated = checker.RuleFairness
	bound := func(overtakes, slack int) *checker.Rules {
		return &checker.Rules{Fairness: &checker.Fairness{MaxOvertakes: overtakes, Slack: ms(slack)}}
	}
	second, third := writer(10, 20).requested(1), writer(20, 30).requested(2)
	overtaken := writer(30, 40).requested(0)
	expect(t, ok, "served in order", bound(0, 0), writer(5, 10).requested(0), second, third)
	expect(t, violated, "overtaken too often", bound(1, 0), overtaken, second, third)
	expect(t, ok, "overtaken as often as allowed", bound(2, 0), overtaken, second, third)
	expect(t, ok, "overtaken within the slack", bound(0, 5), overtaken, second, third)

	exempt := bound(0, 0)
	exempt.Fairness.AppliesTo = func(a checker.Acquisition) bool { return a.Requested.After(at(0)) }
	expect(t, ok, "an exempt waiter", exempt, overtaken, second, third)

	later := reader(10, 20).requested(1)
	expect(t, ok, "readers that share the lock", bound(0, 0), reader(12, 20).requested(0), later)
	expect(t, violated, "readers that do not", bound(0, 0), reader(20, 30).requested(0), later)
}

func TestRepeatedViolationsAreSummarized(t *testing.T) {
	var history []acquisition
	for i := range 31 {
		history = append(history, writer(10*i, 10*i+11))
	}
	if got := check(nil, history...); len(got) != 10 || got[9].More != 20 {
		t.Errorf("got %v, want ten violations, of which the last stands for 20 more", got)
	}
}
