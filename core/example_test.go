package core_test

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
)

// Bind derives a context that ends with the caller's context or with the lease, whichever comes first.
func ExampleLease() {
	ctx := context.Background()
	lease, err := locks.Mutex("report").Lock(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer func() {
		if err := lease.Release(ctx); errors.Is(err, core.ErrLost) {
			log.Print("the work was not protected throughout: ", err)
		}
	}()

	if err := writeReport(lease.Bind(ctx)); err != nil {
		log.Print(err)
	}
}

// A lock with a fixed TTL is extended only on request, so a holder that stops making progress loses it.
func ExampleLease_Extend() {
	ctx, reports := context.Background(), locks.Mutex("reports").With(core.LockOptions{TTL: time.Minute})
	err := redlatch.DoWithLease(ctx, reports, func(ctx context.Context, lease *core.Lease) error {
		for range 12 {
			if err := writeReport(ctx); err != nil {
				return err
			}
			if err := lease.Extend(ctx, time.Minute); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		log.Print(err)
	}
}

// If the report succeeds, other processes are kept out until an hour after the lock was acquired. If it fails,
// they may try at once.
func ExampleLease_HoldAtLeast() {
	ctx := context.Background()
	lease, err := locks.Mutex("report").TryLock(ctx)
	if err != nil {
		log.Print(err)
		return
	}

	err = lease.Run(ctx, func(ctx context.Context) error {
		if err := writeReport(ctx); err != nil {
			return err
		}
		return lease.HoldAtLeast(context.WithoutCancel(ctx), time.Hour) // even if ctx has just ended
	})
	if err != nil {
		log.Print(err)
	}
}

// A long-running holder stops between two reports when an operator asks for the lock.
func ExampleLease_ReleaseRequested() {
	ctx, reporter := context.Background(), locks.Mutex("reporter")
	err := redlatch.DoWithLease(ctx, reporter, func(ctx context.Context, lease *core.Lease) error {
		for {
			select {
			case <-lease.ReleaseRequested():
				return nil
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(time.Minute):
			}
			if err := writeReport(ctx); err != nil {
				return err
			}
		}
	})
	if err != nil {
		log.Print(err)
	}
}
