//go:build unix

package fences_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/examples/fences"
	"github.com/redlatch/redlatch/fence"
	"github.com/redlatch/redlatch/owned"
	"github.com/redlatch/redlatch/redlatchtest"
)

// One of the services is named like the run's mutex.
var run = fences.Run{ID: 1, Services: []string{"api", "run/1"}}

// startRun returns two replicas of a run that holds its set. The first does not notice if it loses a lease.
func startRun(t *testing.T, db *pgxpool.Pool) (unaware, other *redlatch.Provider) {
	createAccounts(t, db)
	_, err := db.Exec(t.Context(), `DROP TABLE IF EXISTS runs;
		CREATE TABLE runs (id bigint PRIMARY KEY, next_step int NOT NULL DEFAULT 0);
		INSERT INTO runs VALUES (1), (2)`)
	check(t, err)

	node := &redlatchtest.Node{}
	unaware, other = newUnawareProvider(t, node), redlatchtest.New(t, nil, node)
	_, err = run.Set(other).TryAcquire(t.Context(), run.Owner(), fences.RunTTL, nil)
	check(t, err)
	return unaware, other
}

func noWork(context.Context) error { return nil }

// addOne adds 1 to both balances, which start at 100, and so counts the commits.
func addOne(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, "UPDATE accounts SET balance = balance + 1")
	return err
}

func TestPausedReplicaDoesNotCommitAStepAgain(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), startPostgres(t)

	for _, isControl := range []bool{false, true} {
		unaware, other := startRun(t, db)
		err := run.Step(ctx, unaware, db, 0, func(context.Context) error {
			// During the pause, the mutex is freed as if it had expired, and another replica runs the step.
			mutex := other.Mutex(run.Owner())
			state, err := admin.Inspect(ctx, mutex)
			if err != nil || len(state.Holders) != 1 {
				t.Fatalf("the step does not hold the run's mutex (error: %v)", err)
			}
			check(t, admin.RevokeNow(ctx, mutex, state.Holders[0].ID))
			check(t, run.Step(ctx, other, db, 0, noWork, addOne))

			if isControl { // leaves only the set's tokens to stop the paused replica
				_, err = db.Exec(ctx, "DELETE FROM fences WHERE name = $1", run.Owner())
			}
			return err
		}, addOne)

		if isControl {
			wantBalances(t, db, 102, 102)
		} else {
			wantStale(t, err, run.Owner())
			wantBalances(t, db, 101, 101)
		}
	}
}

func TestRunThatHasLostItsSetCannotCommit(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), startPostgres(t)
	slow, other := startRun(t, db)
	rival := fences.Run{ID: 2, Services: []string{"api"}}

	err := run.Step(ctx, slow, db, 0, func(context.Context) error {
		check(t, run.Set(other).Release(ctx, run.Owner()))
		_, err := rival.Set(other).TryAcquire(ctx, rival.Owner(), fences.RunTTL, nil)
		check(t, err)
		return rival.Step(ctx, other, db, 0, noWork, addOne)
	}, addOne)
	wantStale(t, err, "service/api")
	wantBalances(t, db, 101, 101)
}

// forgottenTakeover has an admin take a lock and present its token. No other provider sees that node, just as a
// promoted replica has not seen its primary's last writes.
func forgottenTakeover(t *testing.T, db *pgxpool.Pool, name string) {
	record, err := redlatchtest.New(t, nil).OwnedLock(name).TryAcquire(t.Context(), "admin", fences.RunTTL, nil)
	check(t, err)
	check(t, pgxClient(db).present(t, fence.Token(name, record.Token)))
}

func TestRunIsGivenUpOnlyIfTheTokensOfItsSetAreStale(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), startPostgres(t)
	_, locks := startRun(t, db)

	paused := beforeStatement(t, db, "begin", 1, func() { forgottenTakeover(t, db, run.Owner()) })
	err := run.Step(ctx, locks, paused, 0, noWork, addOne)
	wantStale(t, err, run.Owner())
	if errors.Is(err, owned.ErrNotLocked) {
		t.Errorf("got %v, although only the lease is stale", err)
	}
	check(t, run.Step(ctx, locks, db, 0, noWork, addOne))

	forgottenTakeover(t, db, "service/api")
	err = run.Step(ctx, locks, db, 1, noWork, addOne)
	wantStale(t, err, "service/api")
	if !errors.Is(err, owned.ErrNotLocked) {
		t.Fatalf("got %v, which invites a retry that can never succeed", err)
	}

	check(t, run.Set(locks).Release(ctx, run.Owner()))
	next := fences.Run{ID: 2, Services: run.Services}
	_, err = next.Set(locks).TryAcquire(ctx, next.Owner(), fences.RunTTL, nil)
	check(t, err)
	check(t, next.Step(ctx, locks, db, 0, noWork, addOne))
	wantBalances(t, db, 102, 102)
}

func TestStepsCommitOnceAndInOrder(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), startPostgres(t)
	_, locks := startRun(t, db)

	fail := func(context.Context, pgx.Tx) error { return errors.ErrUnsupported }
	if err := run.Step(ctx, locks, db, 0, noWork, fail); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v, want the step's error", err)
	}
	if run.Step(ctx, locks, db, 1, noWork, addOne) == nil {
		t.Error("step 1 ran although step 0 had failed")
	}
	for _, n := range []int{0, 0, 1, 0} {
		check(t, run.Step(ctx, locks, db, n, noWork, addOne))
	}

	// A former holder commits step 2 just before this one presents its tokens.
	late := beforeStatement(t, db, "begin", 1, func() { db.Exec(ctx, "UPDATE runs SET next_step = 3") })
	check(t, run.Step(ctx, locks, late, 2, noWork, addOne))

	check(t, run.Set(locks).Release(ctx, run.Owner()))
	check(t, run.Step(ctx, locks, db, 2, noWork, addOne))
	wantBalances(t, db, 102, 102)
}
