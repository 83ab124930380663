// Package migrate has the code that docs/migrate.md links to.
package migrate

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"

	"github.com/redlatch/redlatch"
)

// Work stands for the application's code.
type Work = func(ctx context.Context) error

// leakLease is the mistake that the guide warns about.
func leakLease(ctx context.Context, locks *redlatch.Provider) error {
	_, err := locks.Mutex("reminder").TryLock(ctx) // wrong: held until the process exits
	return err
}

func remindAtMostOnceAMinute(ctx context.Context, locks *redlatch.Provider, remind Work) error {
	lease, err := redlatch.HoldAtLeast(locks.Mutex("reminder"), time.Minute).TryLock(ctx)
	if errors.Is(err, redlatch.ErrNotAcquired) {
		return nil
	}
	if err != nil {
		return err
	}
	return lease.Run(ctx, remind) // right: released now, and free after a minute
}

//nolint:errcheck // this is how the library is commonly used
func withRedsync(ctx context.Context, rs *redsync.Redsync, work Work) error {
	mutex := rs.NewMutex("report")
	if err := mutex.LockContext(ctx); err != nil {
		return err
	}
	defer mutex.UnlockContext(ctx)
	return work(ctx)
}

func afterRedsync(ctx context.Context, locks *redlatch.Provider, work Work) error {
	return redlatch.Do(ctx, redlatch.Within(locks.Mutex("report"), 5*time.Second), work)
}

//nolint:errcheck // this is how the library is commonly used
func withRedislock(ctx context.Context, locker *redislock.Client, work Work) error {
	lock, err := locker.Obtain(ctx, "report", 30*time.Second, nil)
	if errors.Is(err, redislock.ErrNotObtained) {
		return nil
	}
	if err != nil {
		return err
	}
	defer lock.Release(ctx)
	return work(ctx)
}

func afterRedislock(ctx context.Context, locks *redlatch.Provider, work Work) error {
	lease, err := locks.Mutex("report").TryLock(ctx)
	if errors.Is(err, redlatch.ErrNotAcquired) {
		return nil
	}
	if err != nil {
		return err
	}
	return lease.Run(ctx, work)
}
