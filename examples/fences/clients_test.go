//go:build unix

package fences_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/fence"
)

// A transaction hides the differences between the clients.
type transaction struct {
	present func(fence.Holder) error
	query   func(query string, result *int64) error
	exec    func(statement string) error
}

// A client runs f in a transaction, which it commits if f returns nil.
type client func(ctx context.Context, f func(transaction) error) error

// A presentFunc is fence.Postgres or fence.MySQL.
type presentFunc func(ctx context.Context, tx fence.Tx, table string, holder fence.Holder) error

func pgxClient(db *pgxpool.Pool) client {
	return func(ctx context.Context, f func(transaction) error) error {
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
			return f(transaction{
				present: func(holder fence.Holder) error { return fence.Pgx(ctx, tx, "fences", holder) },
				query:   func(query string, result *int64) error { return tx.QueryRow(ctx, query).Scan(result) },
				exec: func(statement string) error {
					_, err := tx.Exec(ctx, statement)
					return err
				},
			})
		})
	}
}

func sqlClient(db *sql.DB, present presentFunc) client {
	return func(ctx context.Context, f func(transaction) error) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()

		err = f(transaction{
			present: func(holder fence.Holder) error { return present(ctx, tx, "fences", holder) },
			query:   func(query string, result *int64) error { return tx.QueryRowContext(ctx, query).Scan(result) },
			exec: func(statement string) error {
				_, err := tx.ExecContext(ctx, statement)
				return err
			},
		})
		if err != nil {
			return err
		}
		return tx.Commit()
	}
}

func gormClient(t *testing.T, dialector gorm.Dialector, present presentFunc) client {
	db, err := gorm.Open(dialector, &gorm.Config{Logger: logger.Discard})
	check(t, err)
	if _, ok := db.Statement.ConnPool.(fence.Tx); ok {
		t.Error("GORM's pool passes for a transaction")
	}

	return func(ctx context.Context, f func(transaction) error) error {
		return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			return f(transaction{
				present: func(holder fence.Holder) error {
					return present(ctx, tx.Statement.ConnPool.(fence.Tx), "fences", holder)
				},
				query: func(query string, result *int64) error { return tx.Raw(query).Scan(result).Error },
				exec:  func(statement string) error { return tx.Exec(statement).Error },
			})
		})
	}
}

// A database is a running server, with each client that can use it.
type database struct {
	db      *sql.DB
	clients map[string]client

	createFences string
	hasWaiter    func() (bool, error)
}

func newPostgres(t *testing.T) *database {
	pool := startPostgres(t)
	db := stdlib.OpenDB(*pool.Config().ConnConfig)
	t.Cleanup(func() { db.Close() })

	return &database{
		db: db,
		clients: map[string]client{
			"pgx":  pgxClient(pool),
			"sql":  sqlClient(db, fence.Postgres),
			"GORM": gormClient(t, postgres.New(postgres.Config{Conn: db}), fence.Postgres),
		},
		createFences: "CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL)",
		hasWaiter:    func() (bool, error) { return postgresHasWaiter(t.Context(), pool) },
	}
}

func newMariaDB(t *testing.T) *database {
	connect := startMariaDB(t)
	db := connect("")

	return &database{
		db: db,
		clients: map[string]client{
			"sql":  sqlClient(db, fence.MySQL),
			"GORM": gormClient(t, mysql.New(mysql.Config{Conn: db}), fence.MySQL),

			// This setting changes how the server counts affected rows.
			"sql with clientFoundRows": sqlClient(connect("clientFoundRows=true"), fence.MySQL),
		},
		createFences: "CREATE TABLE fences " +
			"(name varbinary(200) PRIMARY KEY, token bigint NOT NULL, uses bigint NOT NULL) ENGINE=InnoDB",
		hasWaiter: func() (found bool, err error) {
			err = db.QueryRowContext(t.Context(), `SELECT variable_value > 0 FROM information_schema.global_status
				WHERE variable_name = 'Innodb_row_lock_current_waits'`).Scan(&found)
			return found, err
		},
	}
}

func (d *database) exec(t *testing.T, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		_, err := d.db.ExecContext(t.Context(), statement)
		check(t, err)
	}
}

// reset leaves the database with an empty table of fences, and one account with a balance of 0.
func (d *database) reset(t *testing.T) {
	d.exec(t, "DROP TABLE IF EXISTS fences, accounts", d.createFences,
		"CREATE TABLE accounts (balance bigint NOT NULL)", "INSERT INTO accounts VALUES (0)")
}

func (d *database) balance() (balance int64, err error) {
	err = d.db.QueryRow(selectBalance).Scan(&balance)
	return balance, err
}

func (d *database) wantBalance(t *testing.T, want int64) {
	t.Helper()
	if got, err := d.balance(); err != nil || got != want {
		t.Errorf("the balance is %d, %v; want %d", got, err, want)
	}
}

// store returns the account as a store, whose deposits go through c.
func (d *database) store(c client) store {
	deposit := func(ctx context.Context, locks *redlatch.Provider, amount int64, pause func()) error {
		account := locks.Mutex("account")
		return redlatch.DoWithLease(ctx, account, func(ctx context.Context, lease *redlatch.Lease) error {
			pause()
			return c(ctx, func(tx transaction) error { return tx.deposit(lease, amount, pause) })
		})
	}
	return store{deposit: deposit, balance: d.balance, hasWaiter: d.hasWaiter}
}
