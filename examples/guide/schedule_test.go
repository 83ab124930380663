package guide

import (
	"context"
	"log"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/redlatchtest"
)

func TestScheduledJobRunsOncePerPeriodAfterStaggeredStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period, periods = time.Minute, 20
		ctx, cancel := context.WithTimeout(t.Context(), periods*period+period/2)
		defer cancel()

		var runs atomic.Int32
		job := func(context.Context) error { runs.Add(1); return nil }

		node := &redlatchtest.Node{}
		var replicas sync.WaitGroup
		for range 3 {
			mutex := redlatchtest.New(t, nil, node).Mutex("digest")
			replicas.Go(func() { runEvery(ctx, mutex, period, job) })
			time.Sleep(period / 3)
		}
		replicas.Wait()

		if got := runs.Load(); got != periods {
			t.Errorf("the job ran %d times in %d periods", got, periods)
		}
	})
}

// A pausingContext lets a test pause a replica when it uses its context. Timers are never late in virtual time.
type pausingContext struct {
	context.Context
	pause func()
}

func (c pausingContext) Done() <-chan struct{} {
	c.pause()
	return c.Context.Done()
}

func TestScheduledJobSkipsAnOversleptTick(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged) // the default slog logger writes there

	withTwoProcesses(t, func(t *testing.T, a, b *redlatch.Provider, _ *redlatchtest.Node) {
		const period, periods = time.Minute, 5
		ctx, cancel := context.WithTimeout(t.Context(), periods*period+period/2)
		defer cancel()

		var runs atomic.Int32
		job := func(context.Context) error { runs.Add(1); return nil }

		// The paused replica wakes after the other's first run, once the minimum hold time has passed.
		paused := pausingContext{ctx, sync.OnceFunc(func() { time.Sleep(period + period*2/3) })}
		var replicas sync.WaitGroup
		replicas.Go(func() { runEvery(ctx, a.Mutex("digest"), period, job) })
		replicas.Go(func() { runEvery(paused, b.Mutex("digest"), period, job) })
		replicas.Wait()

		if got := runs.Load(); got != periods {
			t.Errorf("the job ran %d times in %d periods", got, periods)
		}
	})
	if strings.Count(logged.String(), "scheduled job skipped") != 1 {
		t.Errorf("the log has %q, want one skipped tick", logged.String())
	}
}

const day = 24 * time.Hour

// runTick calls runOncePerTick on a replica for each delay, and returns how often the job ran.
func runTick(t *testing.T, nodes []*redlatchtest.Node, period time.Duration, delays ...time.Duration) int32 {
	var runs atomic.Int32
	job := func(context.Context) error { runs.Add(1); return nil }

	var replicas sync.WaitGroup
	for _, delay := range delays {
		mutex := redlatchtest.New(t, nil, nodes...).Mutex("digest")
		replicas.Go(func() {
			time.Sleep(delay)
			check(t, runOncePerTick(t.Context(), mutex, period, job))
		})
	}
	replicas.Wait()
	return runs.Load()
}

func TestTickRunsOnceIfReplicasAreLessThanThreeEighthsOfAPeriodApart(t *testing.T) {
	for _, period := range []time.Duration{10 * time.Second, time.Minute, day} {
		synctest.Test(t, func(t *testing.T) {
			nodes := []*redlatchtest.Node{{}}
			late := period*3/8 - 100*time.Millisecond

			// The second tick has only the late replica, whose hold must not cost the third.
			for i, delays := range [][]time.Duration{{0, late}, {late}, {0}} {
				next := time.Now().Add(period)
				if runs := runTick(t, nodes, period, delays...); runs != 1 {
					t.Errorf("with a period of %v, tick %d ran %d times", period, i+1, runs)
				}
				time.Sleep(time.Until(next))
			}
		})
	}
}

func TestTickRunsOnceAfterAShortOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		node.Fail(nil)
		time.AfterFunc(50*time.Second, node.Recover)
		want.ErrorContains(t, redlatchtest.New(t, nil, node).Ping(t.Context()), "refused")

		if runs := runTick(t, []*redlatchtest.Node{node}, day, 0, 0, time.Second); runs != 1 {
			t.Errorf("the job ran %d times", runs)
		}
	})
}

func TestTickFailsAfterAMinuteOfOutage(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, _ *redlatch.Provider, node *redlatchtest.Node) {
		node.Fail(nil)
		start := time.Now()
		want.ErrorContains(t, runOncePerTick(t.Context(), a.Mutex("digest"), day, succeed), "refused")
		if took := time.Since(start); took != time.Minute {
			t.Errorf("gave up after %v, want a minute", took)
		}
	})
}

func TestTickRunsOnceAfterSplitVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Two rivals each keep a minority for longer than TryLock retries, and neither runs the job.
		nodes := []*redlatchtest.Node{{}, {}, {}}
		for _, node := range nodes[:2] {
			minority := redlatchtest.New(t, nil, node).Mutex("digest")
			go func() { check(t, redlatch.Do(t.Context(), minority, workFor(2*time.Second))) }()
		}
		synctest.Wait()
		if _, err := redlatchtest.New(t, nil, nodes...).Mutex("digest").TryLock(t.Context()); err == nil {
			t.Fatal("the votes are not split")
		}

		if runs := runTick(t, nodes, day, 0, 0, 0); runs != 1 {
			t.Errorf("the job ran %d times", runs)
		}
	})
}

// A replica that still waited would get the lock that the node has forgotten.
func TestTickIsNotRepeatedAfterALaterLossOfData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		var fault sync.WaitGroup
		defer fault.Wait()
		fault.Go(func() { time.Sleep(6 * time.Second); node.Restart() })

		if runs := runTick(t, []*redlatchtest.Node{node}, day, 0, 0); runs != 1 {
			t.Errorf("the job ran %d times", runs)
		}
	})
}

func TestPausedReplicaNeitherRunsTheTickNorKeepsTheLock(t *testing.T) {
	withTwoProcesses(t, func(t *testing.T, a, b *redlatch.Provider, _ *redlatchtest.Node) {
		paused := pausingContext{t.Context(), func() {
			if isGranted, _ := isRunning(t.Context(), b.Mutex("digest")); isGranted {
				time.Sleep(10 * time.Second)
			}
		}}
		want.ErrorContains(t, runOncePerTick(paused, a.Mutex("digest"), time.Minute, succeed), "was paused")
		check(t, redlatch.Do(t.Context(), redlatch.Within(b.Mutex("digest"), 0), succeed))
	})
}

// This test needs a real server, because a redlatchtest.Node has no grace period.
func TestTickRunsAfterARestart(t *testing.T) {
	servers := redistest.Start(t, 1, &redistest.Config{AppendOnly: true})
	redistest.NeedReal(t, servers)
	client := redis.NewClient(&redis.Options{Addr: servers[0].Addr()})
	defer client.Close()
	locks, err := newProvider(client)
	want.NoError(t, err)
	defer locks.Close()

	check(t, locks.Ping(t.Context()))
	redistest.Do(t, servers[0].Restart)
	want.ErrorContains(t, locks.Ping(t.Context()), "RESTARTED")

	runs := 0
	check(t, runOncePerTick(t.Context(), locks.Mutex("digest"), day, func(context.Context) error { runs++; return nil }))
	if runs != 1 {
		t.Errorf("the job ran %d times", runs)
	}
}
