//go:build unix

package fences_test

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/examples/fences"
	"github.com/redlatch/redlatch/fence"
	"github.com/redlatch/redlatch/redlatchtest"
)

// A store has the balance of one account.
type store struct {
	// deposit calls pause twice: once it holds the lock, and once it has read the balance.
	deposit func(ctx context.Context, locks *redlatch.Provider, amount int64, pause func()) error

	balance   func() (int64, error)
	hasWaiter func() (bool, error) // whether a transaction is waiting for another's row lock
}

// The former holder tries to write between its successor's read and write. The store must either reject that write, or
// make the successor's read wait for it.
// Checks docs/guarantees.md#a-fence-loses-no-update.
func TestNoAcceptedUpdateIsLost(t *testing.T) {
	stores := map[string]func(*testing.T) store{
		"Deposit": func(t *testing.T) store { return postgresStore(t, fences.Deposit) },
		"README":  func(t *testing.T) store { return postgresStore(t, depositAsInGuide) },
		"Redis":   redisStore,
	}
	for name, newStore := range stores {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t)
			t.Run("the former holder reads first", func(t *testing.T) { testOverlappingDeposits(t, s, true) })
			t.Run("the successor reads first", func(t *testing.T) { testOverlappingDeposits(t, s, false) })
		})
	}
}

const formerAmount, successorAmount = 1, 10

func testOverlappingDeposits(t *testing.T, s store, formerReadsFirst bool) {
	before, err := s.balance()
	check(t, err)

	accepted := overlapDeposits(t, s, formerReadsFirst)
	if accepted && !formerReadsFirst {
		t.Error("the former holder's token was accepted after its successor's read")
	}

	want := before + successorAmount
	if accepted {
		want += formerAmount
	}
	if got, err := s.balance(); err != nil || got != want {
		t.Errorf("the balance is %d, %v; want %d (former holder accepted: %t)", got, err, want, accepted)
	}
}

// overlapDeposits has a former holder and its successor make a deposit each. It reports whether the store has accepted
// the former holder's token.
func overlapDeposits(t *testing.T, s store, formerReadsFirst bool) (accepted bool) {
	node := &redlatchtest.Node{}
	former := startHolder(t, s, node, formerAmount)
	node.Restart() // the former holder loses the lock
	successor := startHolder(t, s, node, successorAmount)

	if formerReadsFirst {
		former.advance()
		successor.advance()
	} else {
		successor.advance()
		former.advance()
	}
	former.advance() // writes
	successor.advance()

	check(t, successor.wait())
	formerErr := former.wait()
	if !errors.Is(formerErr, redlatch.ErrLost) {
		t.Fatalf("the former holder got %v, want ErrLost", formerErr)
	}
	return !errors.Is(formerErr, fence.ErrStaleToken)
}

// A holder makes a deposit one step at a time.
type holder struct {
	t     *testing.T
	store store

	resume chan struct{} // each value ends one pause, which need not have begun yet
	pauses atomic.Int32  // how many pauses have begun
	result chan error
}

// newUnawareProvider returns a provider whose holders, like a paused process, do not notice that they have lost a lock.
func newUnawareProvider(t *testing.T, node *redlatchtest.Node) *redlatch.Provider {
	return redlatchtest.New(t, &redlatch.Options{Expiry: time.Hour, DisableLossChecks: true}, node)
}

// startHolder returns once the holder has acquired the lock.
func startHolder(t *testing.T, s store, node *redlatchtest.Node, amount int64) *holder {
	locks := newUnawareProvider(t, node)
	h := &holder{t: t, store: s, resume: make(chan struct{}, 2), result: make(chan error, 1)}
	t.Cleanup(func() { close(h.resume) })
	go func() {
		h.result <- s.deposit(t.Context(), locks, amount, func() {
			h.pauses.Add(1)
			<-h.resume
		})
	}()
	h.awaitPause(1)
	return h
}

// advance lets the holder take its next step.
func (h *holder) advance() {
	next := h.pauses.Load() + 1
	h.resume <- struct{}{}
	h.awaitPause(next)
}

// awaitPause waits until the holder has begun its nth pause or has finished, or the store makes a transaction wait.
func (h *holder) awaitPause(n int32) {
	for h.pauses.Load() < n && len(h.result) == 0 {
		hasWaiter, err := h.store.hasWaiter()
		check(h.t, err)
		if hasWaiter {
			return
		}
	}
}

func (h *holder) wait() error { return <-h.result }

type depositFunc func(ctx context.Context, locks *redlatch.Provider, db *pgxpool.Pool, id, amount int64) error

// depositAsInGuide ends with the guide's example.
func depositAsInGuide(ctx context.Context, locks *redlatch.Provider, db *pgxpool.Pool, id, amount int64) error {
	update := func(ctx context.Context, tx pgx.Tx) error {
		var balance int64
		if err := tx.QueryRow(ctx, "SELECT balance FROM accounts WHERE id = $1", id).Scan(&balance); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, "UPDATE accounts SET balance = $2 WHERE id = $1", id, balance+amount)
		return err
	}

	account := redlatch.Within(locks.Mutex("account/7"), 5*time.Second)
	return redlatch.DoWithLease(ctx, account, func(ctx context.Context, lease *redlatch.Lease) error {
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error { // commits before the lock is released
			if err := fence.Pgx(ctx, tx, "fences", lease); err != nil { // before any read
				return err
			}
			return update(ctx, tx) // reads and writes through tx
		})
	})
}

func postgresStore(t *testing.T, deposit depositFunc) store {
	ctx, db := t.Context(), startPostgres(t)
	createAccounts(t, db)

	return store{
		deposit: func(ctx context.Context, locks *redlatch.Provider, amount int64, pause func()) error {
			config := db.Config()
			config.ConnConfig.Tracer = pausingTracer(pause)
			traced, err := pgxpool.NewWithConfig(ctx, config)
			if err != nil {
				return err
			}
			defer traced.Close()
			return deposit(ctx, locks, traced, ada, amount)
		},
		balance: func() (balance int64, err error) {
			err = db.QueryRow(ctx, "SELECT balance FROM accounts WHERE id = $1", ada).Scan(&balance)
			return balance, err
		},
		hasWaiter: func() (bool, error) { return postgresHasWaiter(ctx, db) },
	}
}

// These are the IDs of the accounts in PostgreSQL.
const ada, grace = 1, 2

// createAccounts creates the examples' tables anew, with a balance of 100 in each account.
func createAccounts(t *testing.T, db *pgxpool.Pool) {
	_, err := db.Exec(t.Context(), `
		DROP TABLE IF EXISTS fences, accounts;
		CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL);
		CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0))`)
	check(t, err)
	_, err = db.Exec(t.Context(), "INSERT INTO accounts VALUES ($1, 100), ($2, 100)", ada, grace)
	check(t, err)
}

func postgresHasWaiter(ctx context.Context, db *pgxpool.Pool) (found bool, err error) {
	err = db.QueryRow(ctx, "SELECT count(*) > 0 FROM pg_locks WHERE NOT granted").Scan(&found)
	return found, err
}

// A pausingTracer is called after each BEGIN and SELECT, so that the guide's example can be tested as it is.
type pausingTracer func()

func (pausingTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (pause pausingTracer) TraceQueryEnd(_ context.Context, _ *pgx.Conn, query pgx.TraceQueryEndData) {
	if query.CommandTag.String() == "BEGIN" || query.CommandTag.Select() {
		pause()
	}
}

func redisStore(t *testing.T) store {
	client := startRedis(t)
	parse := func(value string) (int64, error) { return strconv.ParseInt(cmp.Or(value, "0"), 10, 64) }

	return store{
		deposit: func(ctx context.Context, locks *redlatch.Provider, amount int64, pause func()) error {
			account := locks.Mutex("account")
			return redlatch.DoWithLease(ctx, account, func(ctx context.Context, lease *redlatch.Lease) error {
				pause()
				value, err := fences.LoadRedis(ctx, client, "balance", lease.Token())
				if err != nil {
					return err
				}
				balance, err := parse(value)
				if err != nil {
					return err
				}

				pause()
				return fences.SaveRedis(ctx, client, "balance", strconv.FormatInt(balance+amount, 10), lease.Token())
			})
		},
		balance:   func() (int64, error) { return parse(client.HGet(t.Context(), "balance", "value").Val()) },
		hasWaiter: func() (bool, error) { return false, nil },
	}
}
