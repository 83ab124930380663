package fence

import (
	"context"
	"fmt"
)

const (
	postgresCreate = "CREATE TABLE %s (name text PRIMARY KEY, token bigint NOT NULL)"

	// This waits for the lock's row and locks it. It affects no row if a higher token is stored.
	postgresStore = "INSERT INTO %s AS stored (name, token) VALUES ($1, $2) " +
		"ON CONFLICT (name) DO UPDATE SET token = excluded.token WHERE stored.token <= excluded.token"
)

// Postgres presents the holder's token to PostgreSQL, and so protects everything that tx reads and writes afterwards.
// It waits for a former holder's transaction to end, and stores the token in a table that you have created:
//
//	CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL)
//
// The error wraps [ErrStaleToken] if a higher token is stored, and redlatch.ErrInvalid if the holder or the table's
// name is not valid. That name may have a schema, as in "app.fences", but no quotes. At REPEATABLE READ and above, the
// error can also be SQLSTATE 40001; then start the transaction again, under the same lease.
//
// PostgreSQL refuses a lock's name that has a NUL byte or invalid UTF-8, or more than about 2,700 bytes after
// compression. The error is then the server's.
//
// All holders of a lock must use one table, so give the schema if their search_path can differ.
//
// After any error, tx has been rolled back. Your own Rollback then fails with sql.ErrTxDone or pgx.ErrTxClosed, so do
// not let its result replace the error.
//
// The token counts only once tx has committed. If you read in one transaction and write in another, present it in both,
// and commit both. Do not present it in a savepoint. Rolling that back would undo the protection, and in pgx an error
// would roll back only the savepoint.
//
// The lock's row stays locked until tx ends, so end one transaction before you present the lease in the next. A holder
// that is paused inside tx, or whose machine dies, blocks its successors; set idle_in_transaction_session_timeout to
// the lock's Expiry.
func Postgres(ctx context.Context, tx Tx, table string, holder Holder) error {
	exec := func(query string, args ...any) (int64, error) { return execSQL(ctx, tx, query, args...) }

	err := presentToPostgres(exec, table, holder)
	return rollBackOnError(err, tx.Rollback)
}

// A PgxTx is a pgx.Tx, of version 4 or 5. The compiler infers Tag.
//
// Use at least version 4.18.2 or 5.0.4. Earlier ones still run your statements after a rollback, so an ignored error
// can lose an update.
type PgxTx[Tag interface{ RowsAffected() int64 }] interface {
	Exec(ctx context.Context, query string, args ...any) (Tag, error)
	Rollback(ctx context.Context) error
}

// Pgx is like [Postgres], but for a transaction of github.com/jackc/pgx.
func Pgx[Tag interface{ RowsAffected() int64 }](ctx context.Context, tx PgxTx[Tag], table string, holder Holder) error {
	exec := func(query string, args ...any) (int64, error) {
		tag, err := tx.Exec(ctx, query, args...)
		if err != nil {
			return 0, err
		}
		return tag.RowsAffected(), nil
	}

	err := presentToPostgres(exec, table, holder)
	return rollBackOnError(err, func() error { return tx.Rollback(ctx) })
}

// An execFunc runs a statement in the caller's transaction, and returns the number of rows that it has affected.
type execFunc func(query string, args ...any) (int64, error)

func presentToPostgres(exec execFunc, table string, holder Holder) error {
	locks, err := checkArguments(table, holder)
	if err != nil {
		return err
	}

	for _, lock := range locks {
		affected, err := exec(fmt.Sprintf(postgresStore, table), lock.name, lock.token)
		if err != nil {
			return lock.wrap(explainMissingTable(err, fmt.Sprintf(postgresCreate, table)))
		}
		if affected == 0 {
			return lock.wrap(ErrStaleToken)
		}
	}
	return nil
}
