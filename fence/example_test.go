package fence_test

import (
	"context"
	"log"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/fence"
)

// With database/sql, present the lease right after BeginTx, and commit before the lock is released.
func Example() {
	ctx, report := context.Background(), redlatch.Within(locks.Mutex("report/daily"), 5*time.Second)
	err := redlatch.DoWithLease(ctx, report, func(ctx context.Context, lease *redlatch.Lease) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()

		if err := fence.MySQL(ctx, tx, "fences", lease); err != nil { // before any read
			return err
		}

		var body string
		if err := tx.QueryRowContext(ctx, "SELECT body FROM reports WHERE name = 'daily'").Scan(&body); err != nil {
			return err
		}
		body += "all is well\n"
		if _, err := tx.ExecContext(ctx, "UPDATE reports SET body = ? WHERE name = 'daily'", body); err != nil {
			return err
		}
		return tx.Commit()
	})
	if err != nil {
		log.Print(err)
	}
}
