package core_test

import (
	"context"
	"database/sql"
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

// A holder may be paused until after its lease has ended. So each holder presents its token before it reads, and
// the database, here PostgreSQL, rejects lower ones from then on.
//
//	CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL)
func ExampleLease_Token() {
	ctx, report := context.Background(), locks.Mutex("report")
	err := redlatch.DoWithLease(ctx, report, func(ctx context.Context, lease *core.Lease) error {
		if lease.Token() <= 0 { // a mutex always has a token, but a read lock or LockAll does not
			return errors.New("the lease has no fencing token")
		}
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()

		// This returns no row if a higher token is stored. Otherwise it makes other holders wait for the commit.
		err = tx.QueryRowContext(ctx, `
			INSERT INTO fences (name, token) VALUES ($1, $2)
			ON CONFLICT (name) DO UPDATE SET token = $2 WHERE fences.token <= $2
			RETURNING token`, lease.Name(), lease.Token()).Scan(new(int64))
		if errors.Is(err, sql.ErrNoRows) {
			return errors.New("a later holder has already presented its token")
		}
		if err != nil {
			return err
		}

		var body string
		if err := tx.QueryRowContext(ctx, "SELECT body FROM reports WHERE name = 'daily'").Scan(&body); err != nil {
			return err
		}
		body += "all is well\n"
		if _, err := tx.ExecContext(ctx, "UPDATE reports SET body = $1 WHERE name = 'daily'", body); err != nil {
			return err
		}
		return tx.Commit()
	})
	if err != nil {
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
