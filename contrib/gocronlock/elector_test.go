package gocronlock_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/contrib/gocronlock"
	"github.com/redlatch/redlatch/redlatchtest"
)

func TestElectorRunsJobOnceAcrossChangeOfLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var electors []*gocronlock.Elector
		s := startService(t, time.Minute, time.Second, func(locks *redlatch.Provider) gocron.SchedulerOption {
			elector := gocronlock.NewElector(locks.Mutex("leader"))
			t.Cleanup(elector.Close)
			electors = append(electors, elector)
			time.Sleep(time.Second) // the first one becomes the leader
			return gocron.WithDistributedElector(elector)
		})

		s.sleepUntil(3, 30*time.Second) // halfway between runs 3 and 4 of the job
		if err := electors[0].IsLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		electors[0].Close()
		if err := electors[0].IsLeader(t.Context()); !errors.Is(err, gocronlock.ErrNotLeader) {
			t.Errorf("IsLeader = %v after Close, want ErrNotLeader", err)
		}
		s.wantEachRunOnce(t)
	})
}

func TestElectorLeadsOncePasswordIsFixed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errPassword := errors.New("WRONGPASS invalid username-password pair or user is disabled.")
		node := &redlatchtest.Node{}
		node.Fail(errPassword)
		elector := gocronlock.NewElector(redlatchtest.New(t, nil, node).Mutex("leader"))
		defer elector.Close()

		time.Sleep(time.Second)
		err := elector.IsLeader(t.Context())
		if !errors.Is(err, gocronlock.ErrNotLeader) || !errors.Is(err, errPassword) {
			t.Errorf("IsLeader = %v, want ErrNotLeader and the node's error", err)
		}

		node.Recover()
		time.Sleep(time.Minute)
		if err := elector.IsLeader(t.Context()); err != nil {
			t.Errorf("IsLeader = %v after the password was fixed, want nil", err)
		}

		node.Fail(errPassword)
		time.Sleep(time.Minute)
		if err := elector.IsLeader(t.Context()); !errors.Is(err, gocronlock.ErrNotLeader) {
			t.Errorf("IsLeader = %v after the lease was lost, want ErrNotLeader", err)
		}
	})
}

func TestElectorReportsAPanicOfItsLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		elector := gocronlock.NewElector(struct{ redlatch.Locker }{}) // every method panics
		defer elector.Close()

		synctest.Wait()
		if err := elector.IsLeader(t.Context()); err == nil || !strings.Contains(err.Error(), "panicked") {
			t.Errorf("IsLeader = %v, want it to report the panic", err)
		}
	})
}
