package fences

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/fence"
)

// Deposit reads an account's balance, adds to it, and writes it back. It may have committed even if it returns an
// error, for example if ctx ends or the lock is lost during the commit. If the error wraps [redlatch.ErrNotRun],
// nothing was committed.
//
//	CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL)
//	CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0))
func Deposit(ctx context.Context, locks *redlatch.Provider, db *pgxpool.Pool, id, amount int64) error {
	if amount <= 0 {
		return fmt.Errorf("cannot deposit %d; the amount must be positive", amount)
	}

	account := redlatch.Within(locks.Mutex(fmt.Sprintf("account/%d", id)), 5*time.Second)
	return redlatch.DoWithLease(ctx, account, func(ctx context.Context, lease *redlatch.Lease) error {
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error { // commits before the lock is released
			if err := fence.Pgx(ctx, tx, "fences", lease); err != nil { // before any read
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
// Errors are as for Deposit. After ErrNotRun, repeat only Transfer: the error says nothing about any earlier steps.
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

	return both.Run(ctx, func(ctx context.Context) error {
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error { // changes both rows or neither
			if err := fence.Pgx(ctx, tx, "fences", both); err != nil { // before any read
				return err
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
