package conformance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A skipRecorder remembers why its test was skipped, which package testing does not reveal.
type skipRecorder struct {
	testing.TB
	reason string
}

func (r *skipRecorder) Skip(args ...any) {
	r.Helper()
	r.Skipf("%s", fmt.Sprint(args...))
}

func (r *skipRecorder) Skipf(format string, args ...any) {
	r.Helper()
	r.reason = fmt.Sprintf(format, args...)
	r.TB.Skip(r.reason)
}

// A summary collects the results of the cases in one run.
type summary struct {
	discovers bool // Options.Discovers is set

	mu      sync.Mutex // for concurrent calls of add
	passed  int
	failed  []string
	skipped map[string][]string // names of cases, by reason
	notRun  int                 // cases that were left out because a Scripter case had failed
}

// add records the result of a case that has finished.
func (s *summary) add(name string, test *skipRecorder) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case test.Failed():
		s.failed = append(s.failed, name)
	case test.Skipped():
		if s.skipped == nil {
			s.skipped = map[string][]string{}
		}
		reason := cmp.Or(test.reason, "dial skipped the test")
		s.skipped[reason] = append(s.skipped[reason], name)
	default:
		s.passed++
	}
}

func (s *summary) String() string {
	list := func(names []string) string { return strings.Join(slices.Sorted(slices.Values(names)), ", ") }

	skipped := s.notRun
	for _, names := range s.skipped {
		skipped += len(names)
	}

	// scripts/conformance.sh reads the first line.
	lines := []string{fmt.Sprintf("%d passed, %d failed, %d skipped", s.passed, len(s.failed), skipped)}
	for _, reason := range slices.Sorted(maps.Keys(s.skipped)) {
		lines = append(lines, fmt.Sprintf("skipped (%s): %s", reason, list(s.skipped[reason])))
	}
	if len(s.failed) > 0 {
		lines = append(lines, "failed: "+list(s.failed))
	}
	if s.notRun > 0 {
		lines = append(lines, fmt.Sprintf("skipped until the Scripter cases pass: the other %d cases", s.notRun))
	}
	if s.discovers {
		lines = append(lines, "faults were not tested, because Options.Discovers is set; they need a second run: "+
			"https://github.com/redlatch/redlatch/blob/main/docs/adapters.md#cluster-and-sentinel-clients")
	}
	return strings.Join(lines, "\n  ")
}
