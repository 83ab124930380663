package guide

import (
	"context"
	"log"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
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

// A pausingContext pauses a replica the first time that it waits for a tick. Timers are never late in virtual time.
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

// A tick records what the replicas did at one tick of the schedule.
type tick struct {
	runs       int
	lastReturn time.Time // of runOncePerTick
}

// This test uses the real clock. Virtual time has no jitter, and so hides a hold time that is too long.
func TestScheduledJobRunsOncePerTickOnRealClocks(t *testing.T) {
	t.Parallel()
	const period, maxJitter = 600 * time.Millisecond, 30 * time.Millisecond
	skews := []time.Duration{0, 10 * time.Millisecond, 100 * time.Millisecond}

	var mu sync.Mutex
	ticks := make([]tick, 16)
	start := time.Now()
	dueAt := func(i int) time.Time { return start.Add(time.Duration(i) * period) }

	node := &redlatchtest.Node{}
	var replicas sync.WaitGroup
	for _, skew := range skews {
		mutex := redlatchtest.New(t, nil, node).Mutex("digest")
		replicas.Go(func() {
			for i := range ticks {
				time.Sleep(time.Until(dueAt(i).Add(skew + rand.N(maxJitter))))
				runs := 0
				check(t, runOncePerTick(t.Context(), mutex, period, func(context.Context) error { runs++; return nil }))

				mu.Lock()
				ticks[i] = tick{ticks[i].runs + runs, time.Now()}
				mu.Unlock()
			}
		})
	}
	replicas.Wait()

	// The recipe requires the replicas to be less than half a period apart. A stalled machine can break that, for the
	// tick itself or for the one before, whose hold then reaches into it.
	isLate := func(i int) bool { return i >= 0 && ticks[i].lastReturn.Sub(dueAt(i)) > period/2-maxJitter }
	var checked []int
	for i := range ticks {
		if !isLate(i) && !isLate(i-1) {
			checked = append(checked, ticks[i].runs)
		}
	}
	if len(checked) < 4 {
		t.Fatalf("the replicas were on time for only %d of %d ticks", len(checked), len(ticks))
	}
	if slices.Min(checked) != 1 || slices.Max(checked) != 1 {
		t.Errorf("runs per tick = %v, want one each", checked)
	}
}
