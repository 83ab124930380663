package fences

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/redlatch/redlatch"
)

// Deposit reads an account's balance, adds to it, and writes it back. It may have committed even if it returns an
// error, for example if ctx ends or the lock is lost during the commit.
//
//	CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL)
func Deposit(ctx context.Context, locks *redlatch.Provider, db *pgxpool.Pool, id, amount int64) error {
	lease, err := locks.Mutex(fmt.Sprintf("account/%d", id)).Lock(ctx)
	if err != nil {
		return err
	}
	return lease.Run(ctx, func(ctx context.Context) error {
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error { // commits before Run releases the lock
			if err := FencePostgres(ctx, tx, lease.Name(), lease.Token()); err != nil { // before any read
				return err
			}

			var balance int64
			err := tx.QueryRow(ctx, "SELECT balance FROM accounts WHERE id = $1", id).Scan(&balance)
			if err != nil {
				return err
			}
			_, err = tx.Exec(ctx, "UPDATE accounts SET balance = $2 WHERE id = $1", id, balance+amount)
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
