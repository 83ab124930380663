package fence_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/fence"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

var holder = fence.Token("a", 7)

// lock acquires a lock on a node of its own, whose grant has the given fields.
func lock(t *testing.T, newLock func(*redlatch.Provider) redlatch.Locker, grant ...any) *redlatch.Lease {
	return fake.Lock(t, newLock(newProvider(t, grant...)))
}

func newProvider(t *testing.T, grant ...any) *redlatch.Provider {
	node := fake.NewNode()
	node.On("acquire", fake.Reply(append([]any{int(engine.OK)}, grant...)))
	locks, err := redlatch.New(nil, node.Basic())
	want.NoError(t, err)
	t.Cleanup(func() { locks.Close() })
	return locks
}

func lockMutex(t *testing.T, name string, token int) *redlatch.Lease {
	return lock(t, func(locks *redlatch.Provider) redlatch.Locker { return locks.Mutex(name) }, token)
}

// An application may keep its lease in a type of its own.
type job struct{ *redlatch.Lease }

// Processes of different versions share a table, so the meaning of its rows must not change.
func TestStatements(t *testing.T) {
	postgres := []statement{{
		"INSERT INTO app.fences AS stored (name, token) SELECT name, token FROM " +
			"unnest($1::text::text[], $2::text::bigint[]) WITH ORDINALITY AS presented (name, token, position) " +
			"ORDER BY position " +
			"ON CONFLICT (name) DO UPDATE SET token = excluded.token WHERE stored.token <= excluded.token",
		[]any{`{"a"}`, "{7}"},
	}}
	mysql := []statement{
		{"INSERT INTO app.fences (name, token, uses) VALUES (?, 0, 0) ON DUPLICATE KEY UPDATE name = name", []any{"a"}},
		{"SELECT name, token, uses FROM app.fences WHERE name IN (?)", []any{"a"}},
		{
			"INSERT INTO app.fences (name, token, uses) VALUES (?, ?, ?) ON DUPLICATE KEY UPDATE " +
				"token = IF(uses = VALUES(uses) AND token <= VALUES(token), VALUES(token), token), " +
				"uses = IF(uses = VALUES(uses) AND token <= VALUES(token), uses + 1, uses)",
			[]any{"a", int64(7), int64(3)},
		},
	}

	for name, statements := range map[string][]statement{"Postgres": postgres, "Pgx": postgres, "MySQL": mysql} {
		s := newServer()
		s.rows = [][]driver.Value{{"a", 5, 3}}
		want.NoError(t, s.present(t, functions[name], "app.fences", holder))
		want.Equal(t, "the statements of "+name, s.statements, statements)
	}
}

func TestPostgresRefusesATokenThatItHasNotStored(t *testing.T) {
	for _, name := range []string{"Postgres", "Pgx"} {
		s := newServer()
		s.affected = 0
		err := s.present(t, functions[name], "fences", holder)
		want.ErrorIs(t, err, fence.ErrStaleToken)
		want.ErrorContains(t, err, `lock "a", token 7`)
	}
}

func TestMySQLComparesTheTokenWithTheStoredOne(t *testing.T) {
	for stored, wantErr := range map[int]error{6: nil, 7: nil, 8: fence.ErrStaleToken} {
		s := newServer()
		s.rows = [][]driver.Value{{"a", stored, 1}}
		if err := s.present(t, fence.MySQL, "fences", holder); !errors.Is(err, wantErr) {
			t.Errorf("with %d stored, the token 7 got %v, want %v", stored, err, wantErr)
		}
	}
}

func TestMySQLRefusesAnOldSnapshot(t *testing.T) {
	rowIsMissing, rowHasChanged := newServer(), newServer()
	rowIsMissing.rows = nil
	rowHasChanged.affected = 0

	for _, s := range []*server{rowIsMissing, rowHasChanged} {
		err := s.present(t, fence.MySQL, "fences", holder)
		want.ErrorContains(t, err, "snapshot")
		want.ErrorIsNot(t, err, fence.ErrStaleToken) // the holder may try again
	}
}

func TestMySQLPointsToATableThatIgnoresCase(t *testing.T) {
	s := newServer() // has a row for "a"
	want.ErrorContains(t, s.present(t, fence.MySQL, "fences", fence.Token("A", 7)), "the table is not as documented")
}

func TestMySQLRefusesSeveralRowsForOneLock(t *testing.T) {
	s := newServer()
	s.rows = [][]driver.Value{{"a", 0, 0}, {"a", 8, 1}}
	want.ErrorContains(t, s.present(t, fence.MySQL, "fences", holder), "primary key")
}

func TestMySQLReportsAnErrorAmongTheRows(t *testing.T) {
	beforeTheRow, afterTheRow := newServer(), newServer()
	beforeTheRow.rows = nil

	for _, s := range []*server{beforeTheRow, afterTheRow} {
		s.rowsErr = errors.New("connection reset")
		want.ErrorIs(t, s.present(t, fence.MySQL, "fences", holder), s.rowsErr)
	}
}

func TestMySQLRefusesANameThatItsColumnCannotHold(t *testing.T) {
	longest := strings.Repeat("é", 100)
	s := newServer()
	s.rows = [][]driver.Value{{longest, 0, 0}}
	want.NoError(t, s.present(t, fence.MySQL, "fences", fence.Token(longest, 7)))

	s = newServer()
	both := core.JoinLeases(t.Context(), lockMutex(t, "a", 1), lockMutex(t, longest+"x", 2))
	want.ErrorIs(t, s.present(t, fence.MySQL, "fences", both), redlatch.ErrInvalid)
	want.Equal(t, "statements", len(s.statements), 0)
}

// bun's driver would alter these names, so that two locks could share a row.
func TestPostgresRefusesANameThatItsColumnCannotHold(t *testing.T) {
	for _, present := range []string{"Postgres", "Pgx"} {
		want.NoError(t, newServer().present(t, functions[present], "fences", fence.Token("é\ufffd", 7)))

		for _, name := range []string{"user:\xff", "user:\x00"} {
			s := newServer()
			want.ErrorIs(t, s.present(t, functions[present], "fences", fence.All(holder, fence.Token(name, 7))),
				redlatch.ErrInvalid)
			want.Equal(t, "statements", len(s.statements), 0)
		}
	}
}

func TestMembersArePresentedInTheOrderOfTheirNames(t *testing.T) {
	a, b, c := lockMutex(t, "a", 3), lockMutex(t, "b", 1), lockMutex(t, "c", 2)
	all := core.JoinLeases(t.Context(), core.JoinLeases(t.Context(), c), core.JoinLeases(t.Context(), a, b))

	reused := []fence.Holder{fence.Token("c", 2), fence.All(b, a), b}
	set := fence.All(reused...)
	clear(reused)

	postgres := []string{`INSERT [{"a","b","c"} {3,1,2}]`}
	mysql := []string{"INSERT [a b c]", "SELECT [a b c]", "INSERT [a 3 0 b 1 0 c 2 0]"}
	for name, statements := range map[string][]string{"Postgres": postgres, "Pgx": postgres, "MySQL": mysql} {
		for _, holder := range []fence.Holder{all, job{all}, set} {
			s := newServer()
			want.NoError(t, s.present(t, functions[name], "fences", holder))
			want.Equal(t, "the statements of "+name, s.summary(), statements)
		}
	}
}

// summary returns the first word and the arguments of each statement.
func (s *server) summary() (lines []string) {
	for _, statement := range s.statements {
		lines = append(lines, fmt.Sprint(strings.Fields(statement.text)[0], " ", statement.args))
	}
	return lines
}

func TestLowestTokenOfANameIsCheckedAndTheHighestIsStored(t *testing.T) {
	s, name := newServer(), `"\`
	all := fence.All(fence.Token(name, 9), fence.Token("b", 1), fence.Token(name, 3), fence.Token(name, 5))
	want.NoError(t, s.present(t, fence.Postgres, "fences", all))
	want.Equal(t, "statements", s.summary(), []string{`INSERT [{"\"\\","b"} {3,1}]`, `INSERT [{"\"\\"} {9}]`})
}

func TestMySQLLocksEveryRowOfALargeSetBeforeItReads(t *testing.T) {
	s := newServer()
	var holders []fence.Holder
	for i := range 501 {
		holders, s.rows = append(holders, fence.Token(fmt.Sprint(i), 1)), append(s.rows, []driver.Value{fmt.Sprint(i), 0, 0})
	}
	want.NoError(t, s.present(t, fence.MySQL, "fences", fence.All(holders...)))

	var got []string
	for _, statement := range s.statements {
		got = append(got, fmt.Sprint(statement.text[:6], len(statement.args)))
	}
	want.Equal(t, "statements", got, []string{"INSERT500", "INSERT1", "SELECT500", "INSERT1500", "SELECT1", "INSERT3"})
	want.Equal(t, "the read avoids a scan", strings.Contains(s.statements[2].text, "FORCE INDEX"), true)
}

func TestSetIsRefusedUnlessEveryTokenIsStored(t *testing.T) {
	all := fence.All(fence.Token("a", 1), fence.Token("b", 2), fence.Token("c", 3))
	s := newServer()
	s.affected = 2 // which is also the position of the stale lock
	want.ErrorContains(t, s.present(t, fence.Postgres, "fences", all), `lock "b", token 2: stale`)

	s = newServer()
	s.affected = 5 // with clientFoundRows, an unchanged row counts once
	want.ErrorContains(t, s.present(t, fence.MySQL, "fences", all), "snapshot")
}

func TestEveryFailedStatementRollsBack(t *testing.T) {
	both := core.JoinLeases(t.Context(), lockMutex(t, "a", 1), lockMutex(t, "b", 2))
	for name, statements := range map[string]int{"Postgres": 1, "Pgx": 1, "MySQL": 3} {
		for n := 1; n <= statements; n++ {
			s := newServer()
			s.failAt, s.err = n, errors.New("deadlock")

			err := s.present(t, functions[name], "fences", both)
			want.ErrorIs(t, err, s.err)
			want.ErrorIsNot(t, err, fence.ErrStaleToken)
			want.Equal(t, "rolled back", s.rolledBack, true)
			want.Equal(t, "statements", len(s.statements), n)
		}
	}
}

func TestFailedRollbackDoesNotHideAStaleToken(t *testing.T) {
	for _, f := range functions {
		s := newServer()
		s.rows, s.affected = [][]driver.Value{{"a", 8, 1}}, 0
		s.rollbackErr = errors.New("connection reset")
		want.ErrorIs(t, s.present(t, f, "fences", holder), fence.ErrStaleToken)
	}
}

// A statement may wait for a former holder's transaction, so the caller must be able to cancel it.
func TestEveryStatementEndsWithTheCallersContext(t *testing.T) {
	for name, statements := range map[string]int{"Postgres": 1, "Pgx": 1, "MySQL": 3} {
		ctx, cancel := context.WithCancel(t.Context())
		withContext := func(_ context.Context, tx fence.Tx, table string, holder fence.Holder) error {
			return functions[name](ctx, tx, table, holder)
		}
		s := newServer()
		want.NoError(t, s.present(t, withContext, "fences", holder))
		want.Equal(t, "statements", len(s.contexts), statements)

		cancel()
		for i, received := range s.contexts {
			if received.Err() == nil {
				t.Errorf("%s: %q ignores the context", name, s.statements[i].text)
			}
		}
	}
}

func TestInvalidHolderIsRefusedBeforeAnyStatement(t *testing.T) {
	mutex := lockMutex(t, "a", 1)
	reader := lock(t, func(locks *redlatch.Provider) redlatch.Locker { return locks.RWMutex("r").RLocker() }, 0)
	permit := lock(t, func(locks *redlatch.Provider) redlatch.Locker { return locks.Semaphore("s", 2).Locker() }, 7, 0)

	for _, test := range []struct {
		holder fence.Holder
		want   string
	}{
		{nil, "the holder is nil"},
		{(*redlatch.Lease)(nil), "the lease is nil"},
		{&redlatch.Lease{}, "the lease is nil"},
		{job{}, "the lease is nil"},
		{fence.Token("a", 0), `the token of "a" is 0`},
		{fence.Token("a", -1), `the token of "a" is -1`},
		{fence.All(), "no holders"},
		{fence.All(mutex, nil), "the holder is nil"},
		{fence.All(mutex, permit), `a permit of "s"`},
		{struct{ fence.Holder }{fence.All(mutex)}, "is 0"},
		{reader, `the token of "r" is 0`},
		{permit, `a permit of "s"`},
		{job{permit}, `a permit of "s"`},
		{core.JoinLeases(t.Context(), mutex, reader), `the token of "r" is 0`},
		{core.JoinLeases(t.Context(), mutex, permit), `a permit of "s"`},
	} {
		for _, f := range functions {
			s := newServer()
			err := s.present(t, f, "fences", test.holder)
			want.ErrorIs(t, err, redlatch.ErrInvalid)
			want.ErrorContains(t, err, test.want)
			want.Equal(t, "statements", len(s.statements), 0)
		}
	}
}

// Checks docs/guarantees.md#a-fence-loses-no-update.
func TestReleasedLeaseIsRefusedBeforeAnyStatement(t *testing.T) {
	live, released := lockMutex(t, "a", 1), lockMutex(t, "b", 2)
	all := core.JoinLeases(t.Context(), live, released)
	want.NoError(t, released.Release(t.Context()))

	for _, holder := range []fence.Holder{released, job{released}, all, job{all}, fence.All(live, released)} {
		for _, f := range functions {
			s := newServer()
			err := s.present(t, f, "fences", holder)
			want.ErrorIs(t, err, fence.ErrStaleToken)
			want.ErrorIsNot(t, err, redlatch.ErrInvalid)
			want.ErrorContains(t, err, `fence: lock "b", token 2: stale fencing token: the lease has been released`)
			want.Equal(t, "statements", len(s.statements), 0)
		}
	}
}

// A last step that must finish relies on this.
func TestDatabaseDecidesAboutALeaseThatWasLostOrClosed(t *testing.T) {
	lost := lockMutex(t, "a", 7)
	want.NoError(t, lost.HoldAtMost(time.Millisecond))
	<-lost.Lost()

	locks := newProvider(t, 7)
	closed := fake.Lock(t, locks.Mutex("a"))
	want.NoError(t, locks.Close())
	want.ErrorIs(t, context.Cause(closed.Context()), redlatch.ErrReleased)

	for _, holder := range []fence.Holder{lost, closed, core.JoinLeases(t.Context(), closed)} {
		for _, f := range functions {
			want.NoError(t, newServer().present(t, f, "fences", holder))
		}
	}
}

func TestInvalidTableIsRefusedBeforeAnyStatement(t *testing.T) {
	for _, table := range []string{"", "fences\n", "fences; DROP TABLE accounts", `"fences"`, "a.b.c", "1e1", "%s"} {
		for _, f := range functions {
			s := newServer()
			err := s.present(t, f, table, holder)
			want.ErrorIs(t, err, redlatch.ErrInvalid)
			want.ErrorContains(t, err, fmt.Sprintf("%q", table))
			want.Equal(t, "statements", len(s.statements), 0)
		}
	}
}

// A stateError has its SQLSTATE only in a method.
type stateError string

func (e stateError) Error() string    { return "pq: failed" }
func (e stateError) SQLState() string { return string(e) }

func TestErrorForAMissingTableSaysHowToCreateIt(t *testing.T) {
	const (
		postgres = "CREATE TABLE app.locks (name text PRIMARY KEY, token bigint NOT NULL)"
		mysql    = "CREATE TABLE app.locks (name varbinary(200) PRIMARY KEY, token bigint NOT NULL, " +
			"uses bigint NOT NULL) ENGINE=InnoDB"
	)
	for _, test := range []struct {
		function string
		err      error
		want     string
	}{
		{"Pgx", errors.New(`ERROR: relation "app.locks" does not exist (SQLSTATE 42P01)`), postgres},
		{"Postgres", stateError("42P01"), postgres},
		{"MySQL", errors.New("Error 1146 (42S02): Table 'app.locks' doesn't exist"), mysql},
		{"Postgres", stateError("40001"), ""},
		{"MySQL", errors.New("Error 1213 (40001): Deadlock found"), ""},
	} {
		s := newServer()
		s.failAt, s.err = 1, test.err

		err := s.present(t, functions[test.function], "app.locks", holder)
		want.ErrorIs(t, err, test.err)
		want.ErrorContains(t, err, test.want)
		want.Equal(t, fmt.Sprintf("%q has advice", err), strings.Contains(err.Error(), "CREATE"), test.want != "")
	}
}

// A pool would commit the token at once, and so not keep other holders out of the transaction.
func TestPoolIsNotATx(t *testing.T) {
	for _, pool := range []any{&sql.DB{}, &sql.Conn{}} {
		if _, ok := pool.(fence.Tx); ok {
			t.Errorf("%T passes for a transaction", pool)
		}
	}
}
