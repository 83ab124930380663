// Package fence makes PostgreSQL, MySQL and MariaDB refuse a holder that has lost its lock without noticing, for
// example because its process was paused.
//
// Create a table once. This statement is for PostgreSQL. For MySQL and MariaDB, see the function [MySQL].
//
//	CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL)
//
// Then take the lock, begin a transaction, and present the lease to the database before any other statement:
//
//	err := redlatch.DoWithLease(ctx, mutex, func(ctx context.Context, lease *redlatch.Lease) error {
//		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
//			if err := fence.Pgx(ctx, tx, "fences", lease); err != nil {
//				return err
//			}
//			return update(ctx, tx) // reads and writes through tx
//		})
//	})
//
// With database/sql, GORM, bun and the like, call [Postgres] or [MySQL] instead; [Tx] says what to pass. See [Postgres]
// for the errors and rules, which apply to all three functions. They are safe for concurrent use, each call with its
// own transaction.
//
// A fence does not make a retry safe. After ErrLost or a cancellation, the transaction may have committed all the same.
// So record each request's ID in the transaction, and skip a request whose ID is already there.
//
// # The table
//
// The table has a row for each lock's name, with the highest fencing token that has been presented. A lower token is
// refused with [ErrStaleToken]. The rows stay forever. In PostgreSQL, one takes about 180 bytes for a name with a UUID.
//
// Never delete a row, because a delayed transaction would find nothing to compare with. Services that use equal lock
// names for different data need a table each, or they refuse each other's tokens.
//
// # PgBouncer
//
// A fence works in transaction mode. Version 1.18 rejects idle_in_transaction_session_timeout in a connection string,
// and needs default_query_exec_mode=cache_describe in that of pgx.
package fence
