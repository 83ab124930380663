package guide

import (
	"context"
	"errors"
	"log"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/redlatchtest"
	"github.com/redlatch/redlatch/schedule"
)

func TestMain(m *testing.M) {
	testenv.ChooseServers()
	m.Run()
}

// withTwoProcesses runs test in virtual time, with two providers on one node.
func withTwoProcesses(t *testing.T, test func(t *testing.T, a, b *redlatch.Provider, node *redlatchtest.Node)) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		test(t, redlatchtest.New(t, nil, node), redlatchtest.New(t, nil, node), node)
	})
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

func succeed(context.Context) error { return nil }

// workFor returns work that takes d unless it is interrupted.
func workFor(d time.Duration) Work {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// timeConcurrently runs the calls at once, and returns how many seconds they took together.
func timeConcurrently(t *testing.T, calls ...func() error) int {
	start := time.Now()
	var wg sync.WaitGroup
	for _, call := range calls {
		wg.Go(func() { check(t, call()) })
	}
	wg.Wait()
	return int(time.Since(start).Round(time.Second).Seconds())
}

func TestProcessOrderSaysWhetherToRetry(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, b *redlatch.Provider, node *redlatchtest.Node) {
		check(t, processOrder(t.Context(), a, 7, func(context.Context) error {
			want.ErrorContains(t, processOrder(t.Context(), b, 7, succeed), "safe to retry")
			return nil
		}))

		err := processOrder(t.Context(), a, 7, func(context.Context) error {
			node.Restart()
			return nil
		})
		want.ErrorContains(t, err, "possibly charged")
	})
}

func TestCompactionIsSkippedWhileAnotherRuns(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, b *redlatch.Provider, _ *redlatchtest.Node) {
		runs := 0
		check(t, compactIfIdle(t.Context(), a, func(context.Context) error {
			runs++
			return compactIfIdle(t.Context(), b, func(context.Context) error { runs++; return nil })
		}))
		if runs != 1 {
			t.Errorf("the compaction ran %d times, want 1", runs)
		}
	})
}

func TestIndexLockLastsForItsSecondTTL(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, b *redlatch.Provider, _ *redlatchtest.Node) {
		wantLocked := func(when string, want bool) {
			if state, err := admin.Inspect(t.Context(), b.Mutex("index")); err != nil || state.Held != want {
				t.Errorf("%s: Inspect = %+v, %v; want Held = %t", when, state, err, want)
			}
		}

		check(t, rebuildIndex(t.Context(), a.Mutex("index"), func(context.Context) error {
			time.Sleep(9 * time.Second)
			wantLocked("after 9 s", true)
			return nil
		}))
		wantLocked("after the release", false)

		err := rebuildIndex(t.Context(), a.Mutex("index"), func(context.Context) error {
			time.Sleep(11 * time.Second)
			wantLocked("after 11 s", false)
			return nil
		})
		want.ErrorIs(t, err, redlatch.ErrExpired)
	})
}

func TestConcurrentPrintJobsGetDifferentPrinters(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, _ *redlatch.Provider, _ *redlatchtest.Node) {
		var printers [3]sync.Mutex
		job := func() error {
			return printJob(t.Context(), a, func(_ context.Context, printer int) error {
				if !printers[printer].TryLock() {
					return errors.New("the printer is busy")
				}
				defer printers[printer].Unlock()
				time.Sleep(time.Second)
				return nil
			})
		}
		if seconds := timeConcurrently(t, slices.Repeat([]func() error{job}, 6)...); seconds != 2 {
			t.Errorf("took %d s, want 2", seconds)
		}
	})
}

func TestCatalogAdmitsAnotherReaderButNoWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlatchtest.New(t, nil)
		err := readCatalog(t.Context(), locks, func(ctx context.Context) error {
			_, err := locks.RWMutex("catalog").TryLock(ctx)
			want.ErrorIs(t, err, redlatch.ErrNotAcquired)
			return readCatalog(t.Context(), locks, func(context.Context) error { return nil })
		})
		check(t, err)
	})
}

func TestReportIsRenderedUnderBothLocks(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, b *redlatch.Provider, node *redlatchtest.Node) {
		err := renderReport(t.Context(), a, func(ctx context.Context, token int64) error {
			if state, _ := admin.Inspect(ctx, b.Mutex("report")); state.Holders[0].Token != token {
				t.Errorf("got the token %d, but the mutex has %+v", token, state.Holders)
			}
			node.Restart()
			<-ctx.Done()
			return ctx.Err()
		})
		want.ErrorIs(t, err, redlatch.ErrLost)
		want.ErrorIsNot(t, err, context.Canceled)

		check(t, redlatch.Do(t.Context(), b.Semaphore("renderers", 3).LockerN(3), func(context.Context) error {
			err := renderReport(t.Context(), a, nil)
			want.ErrorIs(t, err, redlatch.ErrNotAcquired)
			want.ErrorIsNot(t, err, redlatch.ErrNotRun)

			// Shutdown lets the inner lock wait, until Close ends that.
			time.AfterFunc(time.Second, func() { want.ErrorContains(t, shutDown(a), "locks are still in use") })
			want.ErrorContains(t, renderReport(t.Context(), a, nil), `"renderers": the provider is closed`)
			return nil
		}))
	})
}

func TestDeploymentOutlivesTheProcessThatBeganIt(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, b *redlatch.Provider, _ *redlatchtest.Node) {
		check(t, beginDeployment(t.Context(), a, "pipeline-1", "f00d"))
		check(t, a.Close())

		time.Sleep(58 * time.Minute) // the retry must renew the lock, or it expires while the next pipeline waits
		check(t, beginDeployment(t.Context(), b, "pipeline-1", "f00d"))
		want.ErrorContains(t, beginDeployment(t.Context(), b, "pipeline-2", "beef"), `held by "pipeline-1"`)
		check(t, endDeployment(t.Context(), b, "pipeline-1"))
		check(t, beginDeployment(t.Context(), b, "pipeline-2", "beef"))
	})
}

func TestStandbySchedulerTakesOver(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, b *redlatch.Provider, _ *redlatchtest.Node) {
		candidate := func(locks *redlatch.Provider) func() error {
			ctx, stop := context.WithCancel(t.Context())
			return func() error {
				return runScheduler(ctx, locks, func(context.Context) error {
					time.Sleep(time.Minute)
					stop()
					return nil
				})
			}
		}
		if seconds := timeConcurrently(t, candidate(a), candidate(b)); seconds != 120 {
			t.Errorf("took %d s, want two terms of 60", seconds)
		}
	})
}

func TestSchedulersOutliveAFailureOfTheirDatabase(t *testing.T) {
	// runCandidates runs five candidates for 10 s, and returns how many terms failed and how many succeeded.
	runCandidates := func(outage time.Duration) (failed, led int32) {
		var failures, terms atomic.Int32
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()

			node, recovery := &redlatchtest.Node{}, time.Now().Add(outage)
			schedule := func(ctx context.Context) error {
				if time.Now().Before(recovery) {
					failures.Add(1)
					time.Sleep(time.Millisecond) // so that time passes even if the candidates never pause
					return errors.New("the database is down")
				}
				terms.Add(1)
				<-ctx.Done()
				return ctx.Err()
			}

			var candidates sync.WaitGroup
			for range 5 {
				locks := redlatchtest.New(t, nil, node)
				candidates.Go(func() {
					if err := runScheduler(ctx, locks, schedule); err != nil || ctx.Err() == nil {
						t.Errorf("a candidate ended before its context did, or with an error: %v", err)
					}
				})
			}
			candidates.Wait()
		})
		return failures.Load(), terms.Load()
	}

	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged) // the default slog logger writes there

	if failed, led := runCandidates(50 * time.Millisecond); failed != 1 || led != 1 {
		t.Errorf("after a short outage, %d terms failed and %d succeeded; want one of each", failed, led)
	}
	if strings.Count(logged.String(), "\n") != 1 || !strings.Contains(logged.String(), "the database is down") {
		t.Errorf("the log has %q, want only the database's error", logged.String())
	}
	if failed, _ := runCandidates(time.Hour); failed < 8 || failed > 10 {
		t.Errorf("a permanent error ended %d terms in 10 s, want about one a second", failed)
	}
}

func TestJobIsNotRunningDuringTheRestOfItsMinimumHoldTime(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, b *redlatch.Provider, node *redlatchtest.Node) {
		wantRunning := func(when string, want bool) {
			if got, err := isRunning(t.Context(), b.Mutex("digest")); err != nil || got != want {
				t.Errorf("%s: isRunning = %t, %v; want %t", when, got, err, want)
			}
		}

		for _, period := range []time.Duration{10 * time.Second, 2 * time.Minute} { // holds below and above Expiry
			wantRunning("before the job", false)
			check(t, schedule.Once(t.Context(), a.Mutex("digest"), period/2, func(context.Context) error {
				wantRunning("during the job", true)
				return nil
			}))
			wantRunning("after the job", false)

			if state, err := admin.Inspect(t.Context(), b.Mutex("digest")); err != nil || !state.Held {
				t.Errorf("Inspect = %+v, %v; want a lock that is still held", state, err)
			}
			time.Sleep(period)
		}

		node.Fail(nil)
		if _, err := isRunning(t.Context(), b.Mutex("digest")); err == nil {
			t.Error("isRunning reported no error in an outage")
		}
	})
}

func TestShutDownWaitsForWorkButNotForever(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, _ *redlatch.Provider, _ *redlatchtest.Node) {
		short, long := make(chan error, 1), make(chan error, 1)
		go func() { short <- processOrder(t.Context(), a, 1, workFor(5*time.Second)) }()
		go func() { long <- processOrder(t.Context(), a, 2, workFor(time.Hour)) }()
		time.Sleep(time.Second)

		want.ErrorContains(t, shutDown(a), "still in use")
		check(t, <-short)
		want.ErrorIs(t, <-long, redlatch.ErrClosed)
	})
}

func TestShortRequestsSucceedBesideAJobThatYields(t *testing.T) {
	type lockFunc = func(context.Context, redlatch.Locker) (*redlatch.Lease, error)
	countTimeouts := func(lock lockFunc) int64 {
		var timeouts atomic.Int64
		withTwoProcesses(t, func(t *testing.T, job, server *redlatch.Provider, _ *redlatchtest.Node) {
			var requests sync.WaitGroup
			defer requests.Wait()
			for i := range 400 {
				requests.Go(func() {
					time.Sleep(time.Duration(i) * 47 * time.Millisecond) // out of step with the job's attempts
					mutex := redlatch.Within(server.Mutex("stock"), 3*time.Second)
					if redlatch.Do(t.Context(), mutex, workFor(10*time.Millisecond)) != nil {
						timeouts.Add(1)
					}
				})
			}

			start := time.Now()
			for range 20 {
				lease, err := lock(t.Context(), job.Mutex("stock"))
				want.NoError(t, err)
				check(t, lease.Run(t.Context(), workFor(500*time.Millisecond)))
			}
			if took := time.Since(start); took > 18*time.Second { // it must not wait for the last request
				t.Errorf("the job took %v for 10 s of work", took)
			}
		})
		return timeouts.Load()
	}

	lockInTurn := func(ctx context.Context, lock redlatch.Locker) (*redlatch.Lease, error) { return lock.Lock(ctx) }
	if countTimeouts(lockInTurn) == 0 {
		t.Error("no request timed out beside a job that does not yield")
	}
	if got := countTimeouts(lockWhenIdle); got != 0 {
		t.Errorf("%d requests timed out beside a job that yields", got)
	}
}

func TestJobYieldsUntilItsContextEndsOrForAMinute(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, job, server *redlatch.Provider, _ *redlatchtest.Node) {
		var requests sync.WaitGroup
		defer requests.Wait()
		for range 90 {
			requests.Go(func() { check(t, redlatch.Do(t.Context(), server.Mutex("stock"), workFor(time.Second))) })
		}
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		_, err := lockWhenIdle(ctx, job.Mutex("stock"))
		if took := time.Since(start); !errors.Is(err, context.DeadlineExceeded) || took > 2*time.Second {
			t.Errorf("got %v after %v, want the context's error after a second", err, took)
		}

		start = time.Now()
		lease, err := lockWhenIdle(t.Context(), job.Mutex("stock"))
		want.NoError(t, err)
		if took := time.Since(start); took < time.Minute || took > 65*time.Second {
			t.Errorf("got the lock after %v, want just over a minute", took)
		}
		check(t, lease.Release(t.Context()))
	})
}
