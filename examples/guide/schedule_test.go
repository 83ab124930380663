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
	"github.com/robfig/cron/v3"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/redlatchtest"
	"github.com/redlatch/redlatch/schedule"
)

func TestCronSendsTheDigestOnceAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hours = 5
		var sent atomic.Int32
		send := func(context.Context) error { sent.Add(1); return nil }

		// The replicas' own time zones would put their ticks at different minutes.
		node := &redlatchtest.Node{}
		for _, offset := range []time.Duration{0, 5*time.Hour + 30*time.Minute, 5*time.Hour + 45*time.Minute} {
			jobs := cron.New(cron.WithLocation(time.FixedZone("", int(offset.Seconds()))))
			want.NoError(t, scheduleDigest(t.Context(), jobs, redlatchtest.New(t, nil, node), send))
			jobs.Start()
			defer jobs.Stop()
		}

		time.Sleep(hours*time.Hour + time.Minute)
		want.Equal(t, "digests sent", sent.Load(), hours)
	})
}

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
		paused := pausingContext{ctx, sync.OnceFunc(func() { time.Sleep(period + period*4/5) })}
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
	job := func(context.Context) error { runs++; return nil }
	check(t, schedule.Once(t.Context(), locks.Mutex("digest"), time.Hour, job))
	if runs != 1 {
		t.Errorf("the job ran %d times", runs)
	}
}
