package fence

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/redlatch/redlatch/core"
)

const (
	postgresCreate = "CREATE TABLE %s (name text PRIMARY KEY, token bigint NOT NULL)"

	// The parameters are two arrays, so a set may be of any size. They are sent as text, which every driver can do.
	postgresLocks = "unnest($1::text::text[], $2::text::bigint[]) WITH ORDINALITY AS presented (name, token, position)"

	// This waits for each lock's row in turn, and locks it. It does not affect a row in which a higher token is stored.
	postgresStore = "INSERT INTO %s AS stored (name, token) SELECT name, token FROM " + postgresLocks +
		" ORDER BY position " +
		"ON CONFLICT (name) DO UPDATE SET token = excluded.token WHERE stored.token <= excluded.token"

	// A PgxTx reports only how many rows a statement has, so this has as many as the position of the first stale lock.
	postgresFindStale = "SELECT generate_series(1, min(presented.position)) FROM " + postgresLocks +
		" JOIN %s AS stored ON stored.name = presented.name WHERE stored.token > presented.token"
)

// Postgres presents the holder's token to PostgreSQL, and so protects everything that tx reads and writes afterwards.
// It waits for a former holder's transaction to end, and stores the token in a table that you have created:
//
//	CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL)
//
// That takes one statement, however many locks the holder stands for.
//
// The error wraps [ErrStaleToken] if a higher token is stored or the lease has been released, and redlatch.ErrInvalid
// if the holder or the table's name is not valid. That name may have a schema, as in "app.fences", but no quotes. At
// REPEATABLE READ and above, the error can also be SQLSTATE 40001; then start the transaction again, under the same
// lease.
//
// A lock's name that has a NUL byte or invalid UTF-8 gets redlatch.ErrInvalid too. The server refuses one that has more
// than about 2,700 bytes after compression.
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
	batches, err := checkArguments(table, holder)
	if err != nil {
		return err
	}
	for _, lock := range batches[0] {
		// The server would refuse these, but bun's driver alters them first, so that two locks could share a row.
		if !utf8.ValidString(lock.name) || strings.Contains(lock.name, "\x00") {
			return lock.wrap(fmt.Errorf("%w: the name has a NUL byte or invalid UTF-8", core.ErrInvalid))
		}
	}

	for _, locks := range batches {
		affected, err := exec(fmt.Sprintf(postgresStore, table), postgresArrays(locks)...)
		if err != nil {
			return locks.wrap(explainMissingTable(err, fmt.Sprintf(postgresCreate, table)))
		}
		if affected != int64(len(locks)) {
			return findStaleInPostgres(exec, table, locks).wrap(ErrStaleToken)
		}
	}
	return nil
}

// findStaleInPostgres narrows a batch that was refused down to its first stale lock, if it can.
func findStaleInPostgres(exec execFunc, table string, locks batch) batch {
	if len(locks) == 1 {
		return locks
	}
	position, err := exec(fmt.Sprintf(postgresFindStale, table), postgresArrays(locks)...)
	if err != nil || position < 1 || position > int64(len(locks)) {
		return locks // the refusal matters more than this failure
	}
	return locks[position-1 : position]
}

// These are the only characters with a special meaning inside a quoted element of an array.
var postgresEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// postgresArrays returns the parameters of postgresLocks.
func postgresArrays(locks batch) []any {
	names, tokens := make([]string, len(locks)), make([]string, len(locks))
	for i, lock := range locks {
		names[i], tokens[i] = `"`+postgresEscaper.Replace(lock.name)+`"`, strconv.FormatInt(lock.token, 10)
	}
	return []any{"{" + strings.Join(names, ",") + "}", "{" + strings.Join(tokens, ",") + "}"}
}
