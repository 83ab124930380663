package fences

import (
	"context"
	"database/sql"
)

// FenceMySQL is [FencePostgres] for MySQL and MariaDB.
//
// It must be the transaction's first statement. At the default isolation level, the first read of any table fixes the
// snapshot that all later reads see. If the fence then waits for a former holder's commit, the transaction does not see
// that holder's update, and overwrites it.
//
// MariaDB ends the transaction of a paused holder after idle_transaction_timeout, or net_write_timeout if it is sending
// a large result. Keep them no longer than the lock's Expiry, because each successor that gives up leaves a connection
// waiting on the server. In place of the first, MySQL has only wait_timeout, which also closes a pool's idle
// connections. We have tried these settings only in MariaDB.
//
//	CREATE TABLE fences (name varbinary(200) PRIMARY KEY, token bigint NOT NULL, uses bigint NOT NULL)
func FenceMySQL(ctx context.Context, tx *sql.Tx, lockName string, token int64) error {
	if err := checkToken(token); err != nil {
		return err
	}

	_, err := tx.ExecContext(ctx,
		`INSERT INTO fences (name, token, uses) VALUES (?, 0, 0) ON DUPLICATE KEY UPDATE name = name`, lockName)
	if err != nil {
		return err
	}

	// By default, MySQL counts a row as affected only if it changes. Without the counter, a second
	// transaction under the same lease would look stale.
	result, err := tx.ExecContext(ctx,
		`UPDATE fences SET token = ?, uses = uses + 1 WHERE name = ? AND token <= ?`, token, lockName, token)
	if err != nil {
		return err
	}

	affected, err := result.RowsAffected()
	if err == nil && affected == 0 {
		return ErrStaleToken
	}
	return err
}
