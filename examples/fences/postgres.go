package fences

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/redlatch/redlatch"
)

// Deposit reads an account's balance, adds to it, and writes it back. It may have committed even if it returns an
// error, for example if ctx ends or the lock is lost during the commit. If the error wraps [redlatch.ErrNotRun],
// nothing was committed.
//
//	CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0))
func Deposit(ctx context.Context, locks *redlatch.Provider, db *pgxpool.Pool, id, amount int64) error {
	if amount <= 0 {
		return fmt.Errorf("cannot deposit %d; the amount must be positive", amount)
	}

	account := redlatch.Within(locks.Mutex(fmt.Sprintf("account/%d", id)), 5*time.Second)
	return redlatch.DoWithLease(ctx, account, func(ctx context.Context, lease *redlatch.Lease) error {
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error { // commits before the lock is released
			if err := FencePostgres(ctx, tx, lease.Name(), lease.Token()); err != nil { // before any read
				return err
			}

			var balance int64
			err := tx.QueryRow(ctx, "SELECT balance FROM accounts WHERE id = $1", id).Scan(&balance)
			if err != nil {
				return err
			}

			// The table needs CHECK (balance >= 0), which rejects a sum that has overflowed.
			_, err = tx.Exec(ctx, "UPDATE accounts SET balance = $2 WHERE id = $1", id, balance+amount)
			return err
		})
	})
}

// Transfer moves money from one account to another, under the same locks as [Deposit]. It waits up to 5 s for each.
// Errors are as for Deposit.
func Transfer(ctx context.Context, locks *redlatch.Provider, db *pgxpool.Pool, from, to, amount int64) error {
	if from == to { // LockAll allows that, and the second write would create money
		return fmt.Errorf("cannot transfer from account %d to itself", from)
	}
	if amount <= 0 {
		return fmt.Errorf("cannot transfer %d; the amount must be positive", amount)
	}

	both, err := redlatch.LockAll(ctx,
		redlatch.Within(locks.Mutex(fmt.Sprintf("account/%d", from)), 5*time.Second),
		redlatch.Within(locks.Mutex(fmt.Sprintf("account/%d", to)), 5*time.Second))
	if err != nil {
		return fmt.Errorf("transfer from %d to %d: %w: %w", from, to, redlatch.ErrNotRun, err)
	}

	// Each fence locks a row. Taking them in the order of the names avoids a deadlock with a former holder.
	leases := both.Members()
	slices.SortFunc(leases, func(a, b *redlatch.Lease) int { return cmp.Compare(a.Name(), b.Name()) })

	return both.Run(ctx, func(ctx context.Context) error {
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error { // changes both rows or neither
			for _, lease := range leases {
				if err := FencePostgres(ctx, tx, lease.Name(), lease.Token()); err != nil { // before any read
					return err
				}
			}

			const read = "SELECT balance FROM accounts WHERE id = $1"
			var fromBalance, toBalance int64
			if err := tx.QueryRow(ctx, read, from).Scan(&fromBalance); err != nil {
				return err
			}
			if err := tx.QueryRow(ctx, read, to).Scan(&toBalance); err != nil {
				return err
			}
			if fromBalance < amount {
				return fmt.Errorf("account %d has less than %d", from, amount)
			}

			const write = "UPDATE accounts SET balance = $2 WHERE id = $1"
			if _, err := tx.Exec(ctx, write, from, fromBalance-amount); err != nil {
				return err
			}
			_, err := tx.Exec(ctx, write, to, toBalance+amount)
			return err
		})
	})
}

// FencePostgres protects a whole transaction, whichever tables it reads and writes. Call it first, and roll back if
// it fails. At REPEATABLE READ and above, it can also fail with a serialization error (SQLSTATE 40001); then start the
// transaction again, under the same lease. With another client, such as GORM, run the same statement in its
// transaction, and make the same two checks.
//
// It locks the fence's row, so a later holder waits until the transaction has ended, even if this process is paused.
// The server ends such a transaction after idle_in_transaction_session_timeout, or tcp_user_timeout if it is sending a
// large result. Both are off by default.
//
// Services that use equal lock names for different data need a table each, or they refuse each other's tokens; do not
// put the KeyPrefix in lockName instead, because a change of prefix would then bypass the stored tokens.
//
//	CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL)
func FencePostgres(ctx context.Context, tx pgx.Tx, lockName string, token int64) error {
	if err := checkToken(token); err != nil {
		return err
	}

	tag, err := tx.Exec(ctx, `
		INSERT INTO fences (name, token) VALUES ($1, $2)
		ON CONFLICT (name) DO UPDATE SET token = excluded.token
		WHERE fences.token <= excluded.token`, lockName, token)

	// To the database, a condition that matches no row is not an error.
	if err == nil && tag.RowsAffected() == 0 {
		return ErrStaleToken
	}
	return err
}
