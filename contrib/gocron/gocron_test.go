package gocron_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	cron "github.com/go-co-op/gocron/v2"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/contrib/gocron"
	"github.com/redlatch/redlatch/redlatchtest"
)

const (
	ticks = 100
	tick  = time.Second
	skew  = 20 * time.Millisecond // between one replica's clock and the next one's
	work  = 5 * time.Millisecond
)

// runs starts a scheduler on each of three replicas, whose clocks differ, and returns how often the job has run
// in each tick.
func runs(t *testing.T, option func(*redlatch.Provider) cron.SchedulerOption) [ticks]int {
	t.Helper()
	node := &redlatchtest.Node{}
	var mu sync.Mutex
	var counts [ticks]int
	first := time.Now().Add(tick)
	var schedulers []cron.Scheduler
	for i := range 3 {
		locks := redlatchtest.New(t, &redlatch.Options{Expiry: tick}, node)
		s, err := cron.NewScheduler(option(locks))
		if err != nil {
			t.Fatal(err)
		}
		late := time.Duration(i) * skew
		if _, err := s.NewJob(cron.DurationJob(tick), cron.NewTask(func() {
			mu.Lock()
			defer mu.Unlock()
			if n := int(time.Since(first) / tick); n < ticks {
				counts[n]++
			}
			time.Sleep(work)
		}), cron.WithName("report"), cron.WithStartAt(cron.WithStartDateTime(first.Add(late)))); err != nil {
			t.Fatal(err)
		}
		s.Start()
		schedulers = append(schedulers, s)
	}
	time.Sleep(time.Until(first) + ticks*tick)
	for _, s := range schedulers {
		if err := s.Shutdown(); err != nil {
			t.Error(err)
		}
	}
	return counts
}

// Three schedulers with a locker run each job once a tick; without one they run it three times.
func TestLocker(t *testing.T) {
	for want, option := range map[int]func(*redlatch.Provider) cron.SchedulerOption{
		1: func(locks *redlatch.Provider) cron.SchedulerOption {
			locker, err := gocron.NewLocker(locks, tick/2)
			if err != nil {
				t.Fatal(err)
			}
			return cron.WithDistributedLocker(locker)
		},
		3: func(*redlatch.Provider) cron.SchedulerOption { return cron.WithLocation(time.UTC) },
	} {
		synctest.Test(t, func(t *testing.T) {
			for n, got := range runs(t, option) {
				if got != want {
					t.Errorf("tick %d: the job has run %d times, want %d", n, got, want)
				}
			}
		})
	}
}

// A job runs once a tick, though one scheduler's clock is late, and the nodes are away when that one begins.
func TestLateSchedulerDuringAnOutage(t *testing.T) {
	const least = 4 * time.Second
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		locker := func() *gocron.Locker {
			l, err := gocron.NewLocker(redlatchtest.New(t, nil, node), least)
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		first, second := locker(), locker()
		for late := time.Duration(0); late < least; late += least / 20 {
			for away := time.Duration(0); away < least; away += least / 20 {
				job := fmt.Sprint("late by ", late, ", nodes away for ", away)
				lock, err := first.Lock(t.Context(), job)
				if err != nil {
					t.Fatal(err)
				}
				if err := lock.Unlock(t.Context()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(late)
				if away > 0 {
					node.Fail(nil)
					time.AfterFunc(away, node.Recover)
				}
				if lock, err := second.Lock(t.Context(), job); err == nil {
					t.Errorf("%s: the job runs again", job)
					_ = lock.Unlock(t.Context())
				}
				time.Sleep(away) // so that the nodes are back
			}
		}
	})
}

// However short least is, a node has time to answer.
func TestSlowNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		locker, err := gocron.NewLocker(redlatchtest.New(t, nil, node), time.Millisecond)
		if err != nil {
			t.Fatal(err)
		}
		node.Hang()
		time.AfterFunc(300*time.Millisecond, node.Recover)
		lock, err := locker.Lock(t.Context(), "report")
		if err != nil {
			t.Fatalf("got %v from a node that answers after 300 ms", err)
		}
		if err := lock.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// With an elector the leader runs them all.
func TestElector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var electors []*gocron.Elector
		counts := runs(t, func(locks *redlatch.Provider) cron.SchedulerOption {
			electors = append(electors, gocron.NewElector(locks.Mutex("leader")))
			return cron.WithDistributedElector(electors[len(electors)-1])
		})
		for n, got := range counts {
			if got != 1 {
				t.Errorf("tick %d: the job has run %d times, want 1", n, got)
			}
		}
		leaders := 0
		for _, e := range electors {
			if err := e.IsLeader(t.Context()); err == nil {
				leaders++
			} else if !errors.Is(err, gocron.ErrNotLeader) {
				t.Error(err)
			}
		}
		if leaders != 1 {
			t.Errorf("there are %d leaders", leaders)
		}
		for _, e := range electors {
			e.Close()
			if err := e.IsLeader(t.Context()); !errors.Is(err, gocron.ErrNotLeader) {
				t.Errorf("closed: got %v, want %v", err, gocron.ErrNotLeader)
			}
		}
	})
}

func TestLockerThatCannotBe(t *testing.T) {
	locks := redlatchtest.New(t, nil)
	for _, least := range []time.Duration{0, time.Minute} {
		if _, err := gocron.NewLocker(locks, least); !errors.Is(err, redlatch.ErrInvalid) {
			t.Errorf("%v: got %v, want %v", least, err, redlatch.ErrInvalid)
		}
	}
}

// An elector has nobody to tell what a person has to mend. It leads when that is done.
func TestElectorOutlivesAWrongPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		wrong := errors.New("WRONGPASS invalid username-password pair or user is disabled.")
		node.Fail(wrong)
		e := gocron.NewElector(redlatchtest.New(t, nil, node).Mutex("leader"))
		defer e.Close()
		leads := func(want bool) {
			t.Helper()
			time.Sleep(time.Minute)
			if err := e.IsLeader(t.Context()); (err == nil) != want || err != nil && !errors.Is(err, gocron.ErrNotLeader) {
				t.Errorf("got %v, want a leader: %t", err, want)
			}
		}
		time.Sleep(time.Second)
		if err := e.IsLeader(t.Context()); !errors.Is(err, wrong) {
			t.Errorf("got %v, want what has to be mended", err)
		}
		leads(false)
		node.Recover()
		leads(true)
		node.Fail(wrong) // the password is rotated
		leads(false)
		node.Recover()
		leads(true)
	})
}
