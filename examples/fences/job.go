package fences

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/redlatch/redlatch"
)

const pollInterval = 5 * time.Second

// A Job must be completed once for each period, after that period has ended. Its row records the end of the last
// completed period. Insert the row once, with the start of the first period.
//
//	CREATE TABLE jobs (name text PRIMARY KEY, done_until timestamptz NOT NULL)
//
// Periods are completed in order, so one that always fails holds up the rest. Alert if done_until falls behind.
type Job struct {
	Name    string
	Period  time.Duration
	Timeout time.Duration // ends an attempt that hangs; work that always takes longer is never completed

	// Work runs outside any transaction. It can run again for a period, even while a paused replica is still in it, so
	// give its calls to other services an idempotency key, made of Name and start.
	Work func(ctx context.Context, start time.Time) error

	// Save runs in the transaction that records the completion, so what it writes is committed once.
	Save func(ctx context.Context, tx pgx.Tx, start time.Time) error
}

// Run completes periods until ctx ends. Call it in every replica. Each poll costs a lock and a transaction. If a
// replica dies, its period waits for up to the lock's Expiry and one more poll.
func (j Job) Run(ctx context.Context, locks *redlatch.Provider, db *pgxpool.Pool) {
	for ctx.Err() == nil {
		completed, err := j.CompleteNext(ctx, locks, db)
		if err != nil && ctx.Err() == nil { // such as RESTARTED, for a few seconds after Redis has restarted
			slog.Error("the job failed, and will be tried again", "job", j.Name, "error", err)
		}
		if !completed {
			select {
			case <-ctx.Done():
			case <-time.After(pollInterval):
			}
		}
	}
}

// CompleteNext completes the oldest open period, unless it has not ended or another replica has the lock. After any
// error, it is safe to call it again.
func (j Job) CompleteNext(ctx context.Context, locks *redlatch.Provider, db *pgxpool.Pool) (completed bool, err error) {
	if j.Period <= 0 {
		return false, fmt.Errorf("the period is %v, but must be positive", j.Period)
	}

	lease, err := redlatch.HoldAtMost(locks.Mutex("job/"+j.Name), j.Timeout).TryLock(ctx)
	if errors.Is(err, redlatch.ErrNotAcquired) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	err = lease.Run(ctx, func(ctx context.Context) error {
		var start, now time.Time // the database's clock decides, because the replicas' clocks may differ
		err := inFencedTx(ctx, db, lease, func(tx pgx.Tx) error {
			return tx.QueryRow(ctx, "SELECT done_until, now() FROM jobs WHERE name = $1", j.Name).Scan(&start, &now)
		})
		end := start.Add(j.Period)
		if err != nil || now.Before(end) {
			return err
		}
		start = start.UTC() // so that every replica derives the same idempotency key

		if err := j.Work(ctx, start); err != nil {
			return err
		}
		err = inFencedTx(ctx, db, lease, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, "UPDATE jobs SET done_until = $2 WHERE name = $1", j.Name, end); err != nil {
				return err
			}
			return j.Save(ctx, tx, start)
		})
		completed = err == nil
		return err
	})
	return completed, err
}
