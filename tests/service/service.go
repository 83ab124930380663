// Package service is the application that runs while a test follows a procedure of docs/procedures.md. Its two
// processes compete for a leadership, a busy mutex, a fixed TTL, a minimum hold time and permits, and two pipelines
// take turns with an owned lock through them. It runs on real servers and in virtual time.
//
// Unlike package workload, it uses each lock in one plain way, so that a test can say which of them a procedure
// may interrupt.
package service

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/tests/checker"
)

// The names of the locks.
const (
	Leader      = "leader"
	Busy        = "busy"
	FixedTTL    = "fixed-ttl"
	MinimumHold = "minimum-hold"
	Permits     = "permits"
	Owned       = "owned"
)

// All lists the locks.
var All = []string{Leader, Busy, FixedTTL, MinimumHold, Permits, Owned}

// Config sets the pace of a service.
type Config struct {
	// Step is the unit in which all work is measured; see jobs.go. It must be at most 2 s, or work outlasts [TTL].
	Step time.Duration

	// MaxGap is how long a lock may go without a holder and still count as available.
	MaxGap time.Duration
}

// A Service is a set of processes, and the record of what they did. Call its methods from the test's goroutine.
type Service struct {
	t      testing.TB
	config Config

	stopPipelines func()

	mu        sync.Mutex
	processes []*process // oldest first
	locks     map[string]*record
}

// A record is what has happened to one lock.
type record struct {
	isSuspended bool
	calls       int // the rounds of work that have begun and not finished
	holders     int
	grants      int
	history     []checker.Acquisition // those that have ended
	failures    []error               // other than contention and losses
	losses      []error
}

// A process runs every job on one provider.
type process struct {
	locks *redlatch.Provider
	stop  func() // returns once the provider has been closed
}

// Start starts a service, and calls connect for the provider of each of its processes.
func Start(t testing.TB, config Config, connect func() *redlatch.Provider) *Service {
	s := &Service{t: t, config: config, locks: map[string]*record{}}
	for _, name := range All {
		s.locks[name] = &record{}
	}
	s.StartProcesses(connect)
	s.stopPipelines = s.startPipelines()
	t.Cleanup(s.stop)
	return s
}

func (s *Service) stop() {
	s.stopPipelines()
	s.StopProcesses()
}

// StartProcesses starts two processes.
func (s *Service) StartProcesses(connect func() *redlatch.Provider) {
	s.startProcess(connect())
	s.startProcess(connect())
}

// StopProcesses shuts down every process.
func (s *Service) StopProcesses() {
	for len(s.processes) > 0 {
		s.stopOldestProcess()
	}
}

// Deploy replaces the processes one at a time. Each new one runs beside the old ones for a while.
func (s *Service) Deploy(connect func() *redlatch.Provider) {
	for range len(s.processes) {
		s.startProcess(connect())
		time.Sleep(overlapSteps * s.config.Step)
		s.stopOldestProcess()
	}
}

func (s *Service) stopOldestProcess() {
	s.mu.Lock()
	oldest := s.processes[0]
	s.processes = s.processes[1:]
	s.mu.Unlock()
	oldest.stop()
}

// newestProcess returns nil if no process is running.
func (s *Service) newestProcess() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.processes) == 0 {
		return nil
	}
	return s.processes[len(s.processes)-1]
}

// Suspend keeps new work from using the named lock until resume is called, and waits for the current work to finish.
// A pipeline finishes at its next renewal, so that this wait does not hide one that a test has left out.
func (s *Service) Suspend(name string) (resume func()) {
	s.t.Helper()
	s.update(name, func(r *record) { r.isSuspended = true })
	s.await(name, "is no longer in use", func(r *record) bool { return r.calls == 0 })
	return func() { s.update(name, func(r *record) { r.isSuspended = false }) }
}

func (s *Service) isSuspended(name string) (is bool) {
	s.update(name, func(r *record) { is = r.isSuspended })
	return is
}

// Grants returns how often the named lock has been granted.
func (s *Service) Grants(name string) (grants int) {
	s.update(name, func(r *record) { grants = r.grants })
	return grants
}

// AwaitProgress waits until there is a leader, and every other lock has been granted once more.
func (s *Service) AwaitProgress() {
	s.t.Helper()
	before := map[string]int{}
	for _, name := range All {
		before[name] = s.Grants(name)
	}
	for _, name := range All {
		s.await(name, "is granted", func(r *record) bool {
			return r.grants > before[name] || name == Leader && r.holders > 0
		})
	}
}

func (s *Service) await(name, what string, condition func(*record) bool) {
	s.t.Helper()
	deadline := time.Now().Add(time.Minute + 2*pipelineSteps*s.config.Step)
	for {
		var isMet bool
		var failures []error
		s.update(name, func(r *record) { isMet, failures = condition(r), r.failures })
		if isMet {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("timed out waiting until %s %s; its last failure: %v", name, what, failures[max(len(failures)-1, 0):])
		}
		time.Sleep(s.config.Step)
	}
}

// update calls f with the mutex held.
func (s *Service) update(name string, f func(*record)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.locks[name])
}

// Interruptions are what a procedure may do to the service. The zero value allows nothing.
type Interruptions struct {
	Unavailable []string      // locks whose calls may fail temporarily, and which may go without a holder
	For         time.Duration // for how long, beyond Config.MaxGap
	Lost        []string      // locks whose holders may lose them
}

// Finish checks that every lock works, and stops the service. It fails the test if a lock has had two holders, its
// fencing tokens did not rise, or it was interrupted in a way that is not allowed.
func (s *Service) Finish(allowed Interruptions) {
	s.t.Helper()
	s.AwaitProgress()
	s.stop()

	for _, name := range All {
		s.checkInterruptions(name, allowed)
	}
	if err := s.Violations(); err != nil {
		s.t.Error(err)
	}
	hadToWait := func(a checker.Acquisition) bool { return a.Granted.Sub(a.Requested) > s.config.Step/2 }
	if !slices.ContainsFunc(s.locks[Busy].history, hadToWait) {
		s.t.Error("no call had to wait, so there was no contention")
	}
}

// Violations stops the service, and returns the result of [checker.Check] for the named locks, or else for all.
func (s *Service) Violations(names ...string) error {
	s.stop()
	var history []checker.Acquisition
	for name, r := range s.locks {
		if len(names) == 0 || slices.Contains(names, name) {
			history = append(history, r.history...)
		}
	}
	return checker.Check(history, nil)
}

func (s *Service) checkInterruptions(name string, allowed Interruptions) {
	s.t.Helper()
	r, mayBeUnavailable := s.locks[name], slices.Contains(allowed.Unavailable, name)

	if len(r.losses) > 0 && !slices.Contains(allowed.Lost, name) {
		s.t.Errorf("%s was lost %d times, first with: %v", name, len(r.losses), r.losses[0])
	}

	isUnexpected := func(err error) bool { return !mayBeUnavailable || !isTemporary(err) }
	if i := slices.IndexFunc(r.failures, isUnexpected); i >= 0 {
		s.t.Errorf("a call for %s failed: %v", name, r.failures[i])
	}

	maxGap := s.config.MaxGap
	if mayBeUnavailable {
		maxGap += allowed.For
	}
	if gap := longestGap(r.history); gap > maxGap {
		s.t.Errorf("%s had no holder for %v, want at most %v", name, gap, maxGap)
	}
}

func isTemporary(err error) bool {
	nodeErr, ok := errors.AsType[*redlatch.NodeError](err)
	return ok && nodeErr.Temporary()
}

// longestGap returns the longest time between two holders.
func longestGap(history []checker.Acquisition) (longest time.Duration) {
	slices.SortFunc(history, func(a, b checker.Acquisition) int { return a.Granted.Compare(b.Granted) })
	for i := 1; i < len(history); i++ {
		longest = max(longest, history[i].Granted.Sub(history[i-1].End()))
	}
	return longest
}

// startAll runs each job on its own goroutine. stop ends their context, and waits for them.
func startAll(jobs ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, job := range jobs {
		running.Go(func() { job(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}
