package gocronlock_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/contrib/gocronlock"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/redlatchtest"
)

func newLocker(t *testing.T, locks *redlatch.Provider, minHold time.Duration) *gocronlock.Locker {
	locker, err := gocronlock.NewLocker(locks, minHold)
	want.NoError(t, err)
	return locker
}

func withLocker(t *testing.T, minHold time.Duration) func(*redlatch.Provider) gocron.SchedulerOption {
	return func(locks *redlatch.Provider) gocron.SchedulerOption {
		return gocron.WithDistributedLocker(newLocker(t, locks, minHold))
	}
}

// forEachConfiguration runs test at the edges of what NewLocker allows.
func forEachConfiguration(t *testing.T, test func(t *testing.T, s *service, minHold time.Duration)) {
	configurations := []struct{ interval, minHold time.Duration }{
		{time.Second, 500 * time.Millisecond},
		{time.Second, 990 * time.Millisecond},
		{time.Second, time.Second},
		{time.Minute, 20 * time.Second},
		{time.Minute, 59 * time.Second}, // longer than Expiry
		{10 * time.Minute, 10 * time.Minute},
	}
	for _, c := range configurations {
		for _, skew := range []time.Duration{0, 20 * time.Millisecond, c.minHold * 49 / 100} {
			t.Run(fmt.Sprintf("interval=%v,hold=%v,skew=%v", c.interval, c.minHold, skew), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					test(t, startService(t, c.interval, skew, withLocker(t, c.minHold)), c.minHold)
				})
			})
		}
	}
}

func TestJobRunsOnEveryReplicaWithoutLocker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		noLocker := func(*redlatch.Provider) gocron.SchedulerOption { return gocron.WithLocation(time.UTC) }
		if got := startService(t, time.Second, 0, noLocker).finish(t); got != [numRuns]int{3, 3, 3, 3, 3, 3, 3, 3} {
			t.Errorf("the job ran %v times, want three times each", got)
		}
	})
}

func TestLockerRunsJobOnce(t *testing.T) {
	forEachConfiguration(t, func(t *testing.T, s *service, _ time.Duration) { s.wantEachRunOnce(t) })
}

// The run that is due during the outage starts late. That must not make the next one miss its turn.
func TestLockerRunsJobOnceDespiteShortOutage(t *testing.T) {
	for name, fault := range nodeFaults {
		t.Run(name, func(t *testing.T) {
			forEachConfiguration(t, func(t *testing.T, s *service, minHold time.Duration) {
				s.sleepUntil(2, -time.Millisecond)
				fault(s.node)
				s.sleepUntil(2, minHold*45/100)
				if s.runs[2] != 0 {
					t.Fatal("the job ran during the outage")
				}
				s.node.Recover()
				s.wantEachRunOnce(t)
			})
		})
	}
}

// The first replica runs the job, and the others are still retrying when the node comes back.
func TestLockerDoesNotRepeatJobAfterOutage(t *testing.T) {
	for _, percent := range []int{60, 95, 105} {
		t.Run(fmt.Sprintf("recovery=%d%%", percent), func(t *testing.T) {
			forEachConfiguration(t, func(t *testing.T, s *service, minHold time.Duration) {
				s.sleepUntil(2, 7*time.Millisecond)
				s.node.Fail(nil)
				s.sleepUntil(2, minHold*time.Duration(percent)/100)
				s.node.Recover()
				s.wantEachRunOnce(t)
			})
		})
	}
}

// The replica with the latest clock does a run and then stops, so its hold reaches into the others' next run.
func TestLockerRunsJobOnceAfterLateReplicaStops(t *testing.T) {
	const interval, skew = time.Minute, 25 * time.Second
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, interval, skew, withLocker(t, interval))
		late := newLocker(t, redlatchtest.New(t, nil, s.node), interval)

		s.sleepUntil(-1, skew)
		lock, err := late.Lock(t.Context(), "report")
		want.NoError(t, err)
		want.NoError(t, lock.Unlock(t.Context()))

		s.schedulers[2].Shutdown()
		s.schedulers = s.schedulers[:2]
		s.wantEachRunOnce(t)
	})
}

func TestLockerReportsRunSkippedByLongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, time.Minute, time.Second, withLocker(t, time.Minute))
		s.sleepUntil(2, -time.Second)
		s.node.Fail(nil)
		s.sleepUntil(2, 45*time.Second)
		s.node.Recover()

		if got, want := s.finish(t), [numRuns]int{1, 1, 0, 1, 1, 1, 1, 1}; got != want {
			t.Errorf("the job ran %v times, want %v", got, want)
		}
		if s.outages != 3 {
			t.Errorf("%d replicas reported the outage, want 3", s.outages)
		}
	})
}

func TestLockerRefusesAtOnceWhenRunIsTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		winner := newLocker(t, redlatchtest.New(t, nil, node), time.Hour)
		loser := newLocker(t, redlatchtest.New(t, nil, node), time.Hour)
		wantRefusal := func(when string) {
			start := time.Now()
			_, err := loser.Lock(t.Context(), "report")
			if took := time.Since(start); !errors.Is(err, redlatch.ErrNotAcquired) || took > 0 {
				t.Errorf("%s: Lock = %v after %v, want ErrNotAcquired at once", when, err, took)
			}
		}

		lock, err := winner.Lock(t.Context(), "report")
		want.NoError(t, err)
		synctest.Wait() // the winner announces itself in the background
		wantRefusal("during the job")
		want.NoError(t, lock.Unlock(t.Context()))
		time.Sleep(29 * time.Minute)
		wantRefusal("after the job")
	})
}

func TestNewLockerRejectsHoldTimesOutOfRange(t *testing.T) {
	locks := redlatchtest.New(t, nil)
	for _, minHold := range []time.Duration{-time.Second, 0, 499 * time.Millisecond, 366 * 24 * time.Hour} {
		if _, err := gocronlock.NewLocker(locks, minHold); !errors.Is(err, redlatch.ErrInvalid) {
			t.Errorf("NewLocker(%v) = %v, want ErrInvalid", minHold, err)
		}
	}
}

// A request that timed out can reach the node later and take the lock for a while. The run is still open then,
// and its hold must not move.
func TestLockerOutwaitsStrayRequestWithoutDelayingNextRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		locks := redlatchtest.New(t, nil, node)
		stray := locks.Mutex("report").With(redlatch.LockOptions{TTL: 15 * time.Second})
		_, err := stray.TryLock(t.Context())
		want.NoError(t, err)
		node.Fail(nil)
		time.AfterFunc(10*time.Second, node.Recover)

		due := time.Now()
		lock, err := newLocker(t, locks, time.Minute).Lock(t.Context(), "report")
		want.NoError(t, err)
		want.NoError(t, lock.Unlock(t.Context()))

		state, err := admin.Inspect(t.Context(), stray)
		if err != nil || !state.Held {
			t.Fatalf("Inspect = %+v, %v; want a hold", state, err)
		}
		if got := state.Holders[0].Until.Sub(due).Round(100 * time.Millisecond); got != time.Minute {
			t.Errorf("the hold ends %v after the run was due, want 1m", got)
		}
	})
}
