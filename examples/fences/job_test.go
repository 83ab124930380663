//go:build unix

package fences_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/examples/fences"
	"github.com/redlatch/redlatch/redlatchtest"
)

var billing = fences.Job{
	Name: "billing", Period: time.Hour, Timeout: time.Hour,
	Work: func(context.Context, time.Time) error { return nil },
	Save: func(ctx context.Context, tx pgx.Tx, _ time.Time) error { return addOne(ctx, tx) },
}

// startWithOpenPeriods starts a database in which two periods of billing have ended.
func startWithOpenPeriods(t *testing.T) *pgxpool.Pool {
	db := startPostgres(t)
	createAccounts(t, db)
	_, err := db.Exec(t.Context(), `CREATE TABLE jobs (name text PRIMARY KEY, done_until timestamptz NOT NULL);
		INSERT INTO jobs VALUES ('billing', now() - interval '2 hours')`)
	check(t, err)
	return db
}

// connectLocks returns a provider whose locks outlast the test, unless they are released or Redis loses them.
func connectLocks(t *testing.T, socket string) (*redlatch.Provider, *redis.Client) {
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: socket})
	locks, err := redlatch.New(&redlatch.Options{Expiry: time.Hour}, goredis.New(client))
	check(t, err)
	t.Cleanup(func() { locks.Close(); client.Close() })
	return locks, client
}

// dieBeforeCommit runs in a child process, which it kills.
func dieBeforeCommit(t *testing.T) {
	db, err := pgxpool.New(t.Context(), os.Getenv("JOB_DATABASE"))
	check(t, err)
	locks, _ := connectLocks(t, os.Getenv("JOB_REDIS"))

	job := billing
	job.Save = func(ctx context.Context, tx pgx.Tx, _ time.Time) error {
		check(t, addOne(ctx, tx))
		check(t, syscall.Kill(os.Getpid(), syscall.SIGKILL))
		select {}
	}
	_, err = job.CompleteNext(t.Context(), locks, db)
	check(t, err)
}

func TestJobCompletesAfterItIsKilledAndRedisRestartsEmpty(t *testing.T) {
	if os.Getenv("JOB_REDIS") != "" {
		dieBeforeCommit(t)
		return
	}
	t.Parallel()
	ctx, db, box := t.Context(), startWithOpenPeriods(t), newSandbox(t)
	socket := filepath.Join(box.dir, "socket")
	_, client := connectLocks(t, socket)
	startEmpty := func() {
		box.start("redis-server", "--port", "0", "--unixsocket", socket, "--save", "")
		box.await(func(ctx context.Context) error { return client.Ping(ctx).Err() })
	}
	startEmpty()
	locks, _ := connectLocks(t, socket) // a provider that is older than the server would give it a grace period

	child := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=1m")
	child.Env = append(os.Environ(), "JOB_REDIS="+socket, "JOB_DATABASE="+db.Config().ConnString())
	if out, err := child.CombinedOutput(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Fatalf("the job ended with %v, want it to be killed\n%s", err, out)
	}
	if completed, err := billing.CompleteNext(ctx, locks, db); completed || err != nil {
		t.Fatalf("got %v, %v; want the dead replica to have the lock", completed, err)
	}
	wantBalances(t, db, 100, 100)

	client.ShutdownNoSave(ctx)
	startEmpty()
	if keys, err := client.DBSize(ctx).Result(); keys != 0 || err != nil {
		t.Fatalf("Redis has %d keys after the restart (error: %v)", keys, err)
	}

	runCtx, stop := context.WithCancel(ctx)
	stopped := make(chan struct{})
	go func() { billing.Run(runCtx, locks, db); close(stopped) }()
	box.await(func(ctx context.Context) error {
		return db.QueryRow(ctx, "SELECT FROM jobs WHERE done_until > now() - interval '1 hour'").Scan()
	})
	stop()
	<-stopped
	wantBalances(t, db, 102, 102)
}

func TestSlowReplicaDoesNotCompleteAPeriodAgain(t *testing.T) {
	t.Parallel()
	ctx, db, node := t.Context(), startWithOpenPeriods(t), &redlatchtest.Node{}
	other, failing, slow := redlatchtest.New(t, nil, node), billing, billing

	failing.Work = func(context.Context, time.Time) error { return errors.ErrUnsupported }
	if _, err := failing.CompleteNext(ctx, other, db); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v, want the work's error", err)
	}

	slow.Work = func(context.Context, time.Time) error {
		node.Restart()
		for range 3 { // the third period has not ended
			_, err := billing.CompleteNext(ctx, other, db)
			check(t, err)
		}
		return nil
	}
	_, err := slow.CompleteNext(ctx, newUnawareProvider(t, node), db)
	wantStale(t, err, "job/billing")
	wantBalances(t, db, 102, 102)
}
