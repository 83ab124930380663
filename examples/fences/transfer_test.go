//go:build unix

package fences_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/examples/fences"
	"github.com/redlatch/redlatch/fence"
	"github.com/redlatch/redlatch/redlatchtest"
)

// A deposit to one of the accounts arrives between the transfer's reads and its writes. That account's fence must make
// it wait.
func TestTransferDoesNotOverwriteALaterHoldersDeposit(t *testing.T) {
	t.Parallel()
	db := startPostgres(t)

	for account, want := range map[int64][]int64{ada: {91, 110}, grace: {90, 111}} {
		createAccounts(t, db)
		loseLocksDuringTransfer(t, db, "UPDATE accounts", 1, func(locks *redlatch.Provider) error {
			return fences.Deposit(t.Context(), locks, db, account, 1)
		})
		wantBalances(t, db, want...)
	}
}

func TestTransferIsRejectedAfterALaterHoldersDeposit(t *testing.T) {
	t.Parallel()
	db, node := startPostgres(t), &redlatchtest.Node{}
	createAccounts(t, db)

	paused := beforeStatement(t, db, "begin", 1, func() {
		node.Restart()
		check(t, fences.Deposit(t.Context(), redlatchtest.New(t, nil, node), db, grace, 1))
	})
	err := fences.Transfer(t.Context(), newUnawareProvider(t, node), paused, ada, grace, 10)
	if !errors.Is(err, fence.ErrStaleToken) {
		t.Errorf("got %v, want ErrStaleToken", err)
	}
	wantBalances(t, db, 100, 101)
}

func TestTransferThatIsCanceledHalfwayChangesNothing(t *testing.T) {
	t.Parallel()
	db, locks := startPostgres(t), redlatchtest.New(t, nil)
	createAccounts(t, db)

	for text, n := range map[string]int{"UPDATE accounts": 2, "commit": 1} {
		ctx, hangUp := context.WithCancel(t.Context())
		interrupted := beforeStatement(t, db, text, n, hangUp)

		if err := fences.Transfer(ctx, locks, interrupted, ada, grace, 10); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v after a cancellation before %q", err, text)
		}
		wantBalances(t, db, 100, 100)
	}
}

func TestBadTransfersAndDepositsAreRejected(t *testing.T) {
	t.Parallel()
	db, locks := startPostgres(t), redlatchtest.New(t, nil)
	createAccounts(t, db)

	const unknown = 3
	check(t, fences.Deposit(t.Context(), locks, db, grace, math.MaxInt64-100))

	for _, amount := range []int64{-10, math.MaxInt64} {
		if fences.Deposit(t.Context(), locks, db, ada, amount) == nil {
			t.Errorf("a deposit of %d was accepted", amount)
		}
	}

	for _, test := range []struct {
		from, to, amount int64
		want             string
	}{
		{ada, ada, 10, "to itself"},
		{grace, ada, -10, "must be positive"},
		{ada, grace, 101, "less than 101"},
		{ada, unknown, 10, "no rows"},
		{ada, grace, 10, "SQLSTATE 23514"}, // grace's balance overflows, and violates the check constraint
	} {
		err := fences.Transfer(t.Context(), locks, db, test.from, test.to, test.amount)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: got %v", test, err)
		}
		wantBalances(t, db, 100, math.MaxInt64)
	}
}

// The database is nil, because it must not be used.
func TestPaymentWithoutItsLocksIsSafeToRetry(t *testing.T) {
	for name, pay := range map[string]func(context.Context, *redlatch.Provider) error{
		"deposit": func(ctx context.Context, locks *redlatch.Provider) error {
			return fences.Deposit(ctx, locks, nil, ada, 1)
		},
		"transfer from": func(ctx context.Context, locks *redlatch.Provider) error {
			return fences.Transfer(ctx, locks, nil, ada, grace, 1)
		},
		"transfer to": func(ctx context.Context, locks *redlatch.Provider) error {
			return fences.Transfer(ctx, locks, nil, grace, ada, 1)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			node := &redlatchtest.Node{}
			locks := redlatchtest.New(t, nil, node)
			_, err := locks.Mutex(fmt.Sprint("account/", ada)).With(redlatch.LockOptions{TTL: time.Hour}).Lock(ctx)
			check(t, err)

			if err := pay(ctx, locks); !errors.Is(err, redlatch.ErrNotRun) || !errors.Is(err, redlatch.ErrNotAcquired) {
				t.Errorf("%s: got %v for a busy account, want ErrNotRun and ErrNotAcquired", name, err)
			}
			if ctx.Err() != nil {
				t.Fatalf("%s: the wait was not limited", name)
			}

			node.Fail(nil)
			if err := pay(ctx, locks); !errors.Is(err, redlatch.ErrNotRun) || !errors.As(err, new(*redlatch.NodeError)) {
				t.Errorf("%s: got %v in an outage, want ErrNotRun and a NodeError", name, err)
			}
		})
	}
}

// loseLocksDuringTransfer transfers 10 from ada to grace. Before the nth statement that contains text, the transfer
// loses its locks, and is paused until successor has finished or is waiting for a row.
func loseLocksDuringTransfer(
	t *testing.T, db *pgxpool.Pool, text string, n int, successor func(*redlatch.Provider) error,
) {
	node, result := &redlatchtest.Node{}, make(chan error, 1)
	paused := beforeStatement(t, db, text, n, func() {
		node.Restart()
		locks := redlatchtest.New(t, nil, node)
		go func() { result <- successor(locks) }()

		awaitResultOrWaiter(t, result, func() (bool, error) { return postgresHasWaiter(t.Context(), db) })
	})

	err := fences.Transfer(t.Context(), newUnawareProvider(t, node), paused, ada, grace, 10)
	if !errors.Is(err, redlatch.ErrLost) {
		t.Fatalf("the former holder got %v, want ErrLost", err)
	}
	check(t, <-result)
}

// beforeStatement returns another pool for db's server, which calls f before the nth statement that contains text.
func beforeStatement(t *testing.T, db *pgxpool.Pool, text string, n int, f func()) *pgxpool.Pool {
	tracer := statementTracer(func(statement string) {
		if !strings.Contains(statement, text) {
			return
		}
		if n--; n == 0 {
			f()
		}
	})

	return reconnect(t, db, func(config *pgx.ConnConfig) { config.Tracer = tracer })
}

// A statementTracer is called before each statement is sent.
type statementTracer func(statement string)

func (f statementTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	f(q.SQL)
	return ctx
}

func (statementTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func wantBalances(t *testing.T, db *pgxpool.Pool, want ...int64) {
	t.Helper()
	var got []int64
	check(t, db.QueryRow(t.Context(), "SELECT array_agg(balance ORDER BY id) FROM accounts").Scan(&got))
	if !slices.Equal(got, want) {
		t.Errorf("the balances are %d, want %d", got, want)
	}
}
