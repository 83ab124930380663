package fences

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// SavePostgres writes a row that stores its last writer's token:
//
//	CREATE TABLE reports (id text PRIMARY KEY, body text, token bigint NOT NULL)
//
// To delete a report, save an empty body, so that the row keeps its token.
func SavePostgres(ctx context.Context, db *pgx.Conn, id, body string, token int64) error {
	if err := checkToken(token); err != nil {
		return err
	}
	return checkAffected(db.Exec(ctx, `
		INSERT INTO reports (id, body, token) VALUES ($1, $2, $3)
		ON CONFLICT (id) DO UPDATE SET body = excluded.body, token = excluded.token
		WHERE reports.token <= excluded.token`, id, body, token))
}

// FencePostgres protects a whole transaction, whichever tables it writes. Call it first, and roll back if it
// fails. It locks the fence's row, so a later holder waits until the transaction has ended.
//
//	CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL)
func FencePostgres(ctx context.Context, tx pgx.Tx, lockName string, token int64) error {
	if err := checkToken(token); err != nil {
		return err
	}
	return checkAffected(tx.Exec(ctx, `
		INSERT INTO fences (name, token) VALUES ($1, $2)
		ON CONFLICT (name) DO UPDATE SET token = excluded.token
		WHERE fences.token <= excluded.token`, lockName, token))
}

// checkAffected reports a stale token. To the database, a condition that matches no row is not an error.
func checkAffected(tag pgconn.CommandTag, err error) error {
	if err == nil && tag.RowsAffected() == 0 {
		return ErrStaleToken
	}
	return err
}
