// Package guide has the code that the guide and other pages in docs show or link to. Its tests run that code, and check
// the pages' code and links.
package guide

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/robfig/cron/v3"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/owned"
	"github.com/redlatch/redlatch/schedule"
)

// Work stands for the application's code. It must stop when its context ends.
type Work = func(ctx context.Context) error

func newProvider(clients ...*redis.Client) (*redlatch.Provider, error) {
	var nodes []redlatch.Scripter
	for _, client := range clients {
		nodes = append(nodes, goredis.New(client))
	}
	return redlatch.New(&redlatch.Options{KeyPrefix: "lock:", Observer: observe.Log(nil)}, nodes...)
}

func processOrder(ctx context.Context, locks *redlatch.Provider, id int64, charge Work) error {
	mutex := redlatch.Within(locks.Mutex(fmt.Sprintf("order/%d", id)), 2*time.Second)
	err := redlatch.Do(ctx, mutex, charge)

	switch {
	case errors.Is(err, redlatch.ErrNotRun):
		return fmt.Errorf("not charged, so it is safe to retry: %w", err)
	case errors.Is(err, redlatch.ErrLost):
		return fmt.Errorf("possibly charged, so check before retrying: %w", err)
	default:
		return err // nil, or the error of charge; a charge that was canceled may still go through
	}
}

func compactIfIdle(ctx context.Context, locks *redlatch.Provider, compact Work) error {
	lease, err := locks.Mutex("compaction").TryLock(ctx)
	if errors.Is(err, redlatch.ErrNotAcquired) {
		return nil // another process is already doing it
	}
	if err != nil {
		return err
	}
	return lease.Run(ctx, compact)
}

// rebuildIndex uses a fixed TTL. If you compute one, keep it positive, because 0 turns automatic extension back on.
func rebuildIndex(ctx context.Context, index *redlatch.Mutex, rebuild Work) error {
	fixed := index.With(redlatch.LockOptions{TTL: 2 * time.Second})
	return redlatch.DoWithLease(ctx, fixed, func(ctx context.Context, lease *redlatch.Lease) error {
		if err := lease.Extend(ctx, 10*time.Second); err != nil {
			return err
		}
		return rebuild(ctx)
	})
}

func printJob(ctx context.Context, locks *redlatch.Provider, printOn func(context.Context, int) error) error {
	printers := locks.Semaphore("printers", 3)
	return redlatch.DoWithLease(ctx, printers.Locker(), func(ctx context.Context, permit *redlatch.Lease) error {
		return printOn(ctx, permit.Slot()) // 0, 1 or 2, and different for each holder
	})
}

func readCatalog(ctx context.Context, locks *redlatch.Provider, read Work) error {
	catalog := locks.RWMutex("catalog")              // many readers, or one writer
	return redlatch.Do(ctx, catalog.RLocker(), read) // to write, pass catalog itself
}

func renderReport(ctx context.Context, locks *redlatch.Provider, render func(context.Context, int64) error) error {
	renderer := redlatch.Within(locks.Semaphore("renderers", 3).Locker(), time.Minute)
	return redlatch.DoWithLease(ctx, locks.Mutex("report"), func(ctx context.Context, lease *redlatch.Lease) error {
		return redlatch.Do(ctx, renderer, func(ctx context.Context) error {
			return render(ctx, lease.Token()) // ctx ends if either lock is lost
		})
	})
}

func beginDeployment(ctx context.Context, locks *redlatch.Provider, jobID, commit string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	lock := locks.OwnedLock("deploy/prod")
	_, err := lock.Acquire(ctx, jobID, time.Hour, []byte(commit))
	if held, ok := errors.AsType[*owned.HeldError](err); ok && held.SameOwner { // this step is being retried
		_, err = lock.Renew(ctx, jobID, time.Hour)
	}
	return err
}

func endDeployment(ctx context.Context, locks *redlatch.Provider, jobID string) error {
	return locks.OwnedLock("deploy/prod").Release(ctx, jobID)
}

func runScheduler(ctx context.Context, locks *redlatch.Provider, dispatch Work) error {
	return election.Run(ctx, locks.Mutex("scheduler"), func(ctx context.Context, _ *redlatch.Lease) error {
		if err := dispatch(ctx); err != nil && !errors.Is(err, ctx.Err()) {
			slog.Error("the scheduler failed", "error", err) // alert on this: a permanent error repeats forever
			select {                                         // pauses before the next leader tries
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
		return nil // steps down and campaigns again; an error would end Run
	})
}

func scheduleDigest(ctx context.Context, jobs *cron.Cron, locks *redlatch.Provider, send Work) error {
	_, err := jobs.AddFunc("CRON_TZ=UTC 0 * * * *", func() { // the same time zone on every replica
		if err := schedule.Once(ctx, locks.Mutex("digest"), 10*time.Minute, send); err != nil {
			slog.Error("the digest failed", "error", err)
		}
	})
	return err
}

// runEvery runs the job once per period among all the replicas that call it, until ctx ends. A time.Ticker would
// count from each replica's start, and so run the job too often.
func runEvery(ctx context.Context, mutex *redlatch.Mutex, period time.Duration, job Work) {
	for {
		tick := time.Now().Truncate(period).Add(period) // the same on every replica
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(tick)):
		}

		if late := time.Since(tick); late > period/4 { // this process was paused, and another may have run the job
			slog.Warn("scheduled job skipped", "lock", mutex.Name(), "late", late)
			continue
		}
		if err := schedule.Once(ctx, mutex, period*3/4, job); err != nil {
			slog.Error("scheduled job failed", "lock", mutex.Name(), "error", err)
		}
	}
}

func isRunning(ctx context.Context, mutex *redlatch.Mutex) (bool, error) {
	state, err := admin.Inspect(ctx, mutex)
	if err != nil {
		return false, err
	}
	// state.Held is not enough, because it stays true until the minimum hold time ends.
	return slices.ContainsFunc(state.Holders, func(h admin.Holder) bool { return h.HasQuorum && !h.Released }), nil
}

// lockWhenIdle lets all other waiters go first, for up to a minute. It relies on TryLock being refused while anyone is
// queued. Use it for only one worker in each process. That worker must hold no other lock, and the other waiters must
// use another provider. If the lock is never idle, the worker gets it only once a minute.
func lockWhenIdle(ctx context.Context, lock redlatch.Locker) (*redlatch.Lease, error) {
	for start := time.Now(); time.Since(start) < time.Minute; {
		lease, err := lock.TryLock(ctx)
		if !errors.Is(err, redlatch.ErrNotAcquired) {
			return lease, err // also if ctx has ended
		}
		time.Sleep(100 * time.Millisecond)
	}
	return lock.Lock(ctx)
}

func shutDown(locks *redlatch.Provider) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second) // must outlast uninterruptible work
	defer cancel()

	err := locks.Shutdown(ctx)             // waits for the holders to finish
	return errors.Join(err, locks.Close()) // interrupts any that have not
}
