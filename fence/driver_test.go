package fence_test

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/fence"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// A server is a scripted database, and its own connection for database/sql. It runs no SQL. The statements themselves
// are tested on real servers, in examples/fences.
type server struct {
	rows     [][]driver.Value // the result of each query
	affected int64            // the result of each other statement; if negative, it stores every token
	failAt   int              // the number of the statement that fails with err, counting from 1
	err      error

	rowsErr     error // ends the rows of each query, if it is set
	rollbackErr error

	statements []statement
	contexts   []context.Context // of the statements
	rolledBack bool
}

type statement struct {
	text string
	args []any
}

// newServer returns a server that accepts every token.
func newServer() *server {
	return &server{rows: [][]driver.Value{{"a", 0, 0}, {"b", 0, 0}, {"c", 0, 0}}, affected: -1}
}

func (s *server) record(ctx context.Context, text string, args []driver.NamedValue) error {
	received := statement{text: text}
	for _, arg := range args {
		received.args = append(received.args, arg.Value)
	}
	s.statements = append(s.statements, received)
	s.contexts = append(s.contexts, ctx)

	if len(s.statements) == s.failAt {
		return s.err
	}
	return nil
}

func (s *server) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	affected := s.affected
	if affected < 0 && strings.Contains(text, "unnest") {
		affected = int64(strings.Count(args[1].Value.(string), ",") + 1)
	} else if affected < 0 {
		affected = 2 * int64(strings.Count(text, "(?, ?, ?)"))
	}
	return driver.RowsAffected(affected), s.record(ctx, text, args)
}

func (s *server) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	return &rows{s.rows, cmp.Or(s.rowsErr, io.EOF)}, s.record(ctx, text, args)
}

func (s *server) Rollback() error {
	s.rolledBack = true
	return s.rollbackErr
}

func (s *server) Connect(context.Context) (driver.Conn, error) { return s, nil }
func (s *server) Driver() driver.Driver                        { return nil }
func (s *server) Prepare(string) (driver.Stmt, error)          { return nil, errors.ErrUnsupported }
func (s *server) Begin() (driver.Tx, error)                    { return s, nil }
func (s *server) Commit() error                                { return nil }
func (s *server) Close() error                                 { return nil }

type rows struct {
	left [][]driver.Value
	end  error
}

func (r *rows) Columns() []string { return []string{"name", "token", "uses"} }
func (r *rows) Close() error      { return nil }

func (r *rows) Next(row []driver.Value) error {
	if len(r.left) == 0 {
		return r.end
	}
	copy(row, r.left[0])
	r.left = r.left[1:]
	return nil
}

// A presentFunc is a function of package fence.
type presentFunc func(ctx context.Context, tx fence.Tx, table string, holder fence.Holder) error

var functions = map[string]presentFunc{
	"Postgres": fence.Postgres,
	"MySQL":    fence.MySQL,
	"Pgx": func(ctx context.Context, tx fence.Tx, table string, holder fence.Holder) error {
		return fence.Pgx(ctx, pgxTx{tx}, table, holder)
	},
}

// present calls f in a new transaction, and checks that it rolls back if, and only if, it fails.
func (s *server) present(t *testing.T, f presentFunc, table string, holder fence.Holder) error {
	t.Helper()
	db := sql.OpenDB(s)
	defer db.Close()
	tx, err := db.Begin()
	want.NoError(t, err)
	defer tx.Commit()

	err = f(t.Context(), tx, table, holder)
	if s.rolledBack != (err != nil) {
		t.Errorf("rolled back: %t, although the error is %v", s.rolledBack, err)
	}
	return err
}

// A pgxTx gives a transaction the methods of pgx.
type pgxTx struct{ tx fence.Tx }

func (p pgxTx) Rollback(context.Context) error { return p.tx.Rollback() }

func (p pgxTx) Exec(ctx context.Context, query string, args ...any) (commandTag, error) {
	result, err := p.tx.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	affected, err := result.RowsAffected()
	return commandTag(affected), err
}

type commandTag int64

func (c commandTag) RowsAffected() int64 { return int64(c) }
