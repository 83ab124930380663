package fences

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/redlatch/redlatch/fence"
)

// inFencedTx calls f in a transaction that has presented the holder's tokens, and commits unless f fails.
//
// A holder that is paused inside the transaction blocks its successors, so set idle_in_transaction_session_timeout to
// the lock's Expiry.
func inFencedTx(ctx context.Context, db *pgxpool.Pool, holder fence.Holder, f func(pgx.Tx) error) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		if err := fence.Pgx(ctx, tx, "fences", holder); err != nil { // before any read
			return err
		}
		return f(tx)
	})
}
