package gocronlock_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/redlatchtest"
)

const numRuns = 8

var nodeFaults = map[string]func(*redlatchtest.Node){
	"down": func(n *redlatchtest.Node) { n.Fail(nil) },
	"hung": (*redlatchtest.Node).Hang,
}

// A service is three replicas whose schedulers have the same job.
type service struct {
	node       *redlatchtest.Node
	interval   time.Duration
	firstRun   time.Time
	schedulers []gocron.Scheduler // from the earliest clock to the latest

	mu      sync.Mutex
	runs    [numRuns]int // how often the job ran, for each time that it was due
	outages int          // how often a scheduler was told that the nodes had failed
}

// startService starts the replicas. The clock of the last is skew behind that of the first.
func startService(t *testing.T, interval, skew time.Duration,
	coordinate func(*redlatch.Provider) gocron.SchedulerOption) *service {
	s := &service{node: &redlatchtest.Node{}, interval: interval, firstRun: time.Now().Add(time.Minute)}

	for _, lag := range []time.Duration{0, skew / 2, skew} {
		scheduler, err := gocron.NewScheduler(coordinate(redlatchtest.New(t, nil, s.node)))
		want.NoError(t, err)
		start := s.firstRun.Add(lag)
		_, err = scheduler.NewJob(gocron.DurationJob(interval), gocron.NewTask(s.recordRun, start),
			gocron.WithName("report"),
			gocron.WithStartAt(gocron.WithStartDateTime(start)),
			gocron.WithEventListeners(gocron.AfterLockError(s.recordLockError)))
		want.NoError(t, err)
		scheduler.Start()
		s.schedulers = append(s.schedulers, scheduler)
	}
	return s
}

// recordRun is the job of a replica whose first run was due at start.
func (s *service) recordRun(start time.Time) {
	s.mu.Lock()
	if n := int(time.Since(start) / s.interval); n < numRuns {
		s.runs[n]++
	}
	s.mu.Unlock()
	time.Sleep(5 * time.Millisecond)
}

func (s *service) recordLockError(_ uuid.UUID, _ string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := errors.AsType[*redlatch.NodeError](err); ok {
		s.outages++
	}
}

// sleepUntil waits until offset after run n is due on the earliest clock.
func (s *service) sleepUntil(n int, offset time.Duration) {
	time.Sleep(time.Until(s.firstRun.Add(time.Duration(n)*s.interval + offset)))
}

// finish waits for the last run, stops the schedulers, and returns how often the job ran each time.
func (s *service) finish(t *testing.T) [numRuns]int {
	s.sleepUntil(numRuns, s.interval/2)
	for _, scheduler := range s.schedulers {
		if err := scheduler.Shutdown(); err != nil {
			t.Error(err)
		}
	}
	return s.runs
}

func (s *service) wantEachRunOnce(t *testing.T) {
	t.Helper()
	if got := s.finish(t); got != [numRuns]int{1, 1, 1, 1, 1, 1, 1, 1} {
		t.Errorf("the job ran %v times, want once each time", got)
	}
}
