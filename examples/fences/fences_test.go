//go:build unix

package fences_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch/examples/fences"
	"github.com/redlatch/redlatch/fence"
	"github.com/redlatch/redlatch/redlatchtest"
)

// testFence has two holders write one after the other, and then delivers a delayed write of the first.
func testFence(t *testing.T, write func(body string, token int64) error, read func(body *string) error) {
	for _, token := range []int64{0, -1} { // the fence is still empty, so these are not stale
		err := write("unfenced", token)
		if !errors.Is(err, fences.ErrNoToken) || errors.Is(err, fence.ErrStaleToken) {
			t.Errorf("a write with the token %d returned %v, want ErrNoToken", token, err)
		}
	}
	if read(new(string)) == nil {
		t.Error("a write without a token was stored")
	}

	mutex := redlatchtest.New(t, nil).Mutex("report")
	var tokens [2]int64
	for i := range tokens {
		lease, err := mutex.Lock(t.Context())
		check(t, err)
		tokens[i] = lease.Token()
		for range 2 { // a holder may write more than once, even the same data
			if err := write(fmt.Sprint("holder ", i), tokens[i]); err != nil {
				t.Errorf("holder %d: %v", i, err)
			}
		}
		lease.Release(t.Context())
	}

	if err := write("delayed", tokens[0]); !errors.Is(err, fence.ErrStaleToken) {
		t.Errorf("the delayed write returned %v, want ErrStaleToken", err)
	}
	var body string
	if err := read(&body); err != nil || body != "holder 1" {
		t.Errorf("read %q, %v; want what the second holder wrote", body, err)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// awaitResultOrWaiter waits until a call has sent its result, or a transaction is waiting for another's row lock.
func awaitResultOrWaiter(t *testing.T, result <-chan error, hasWaiter func() (bool, error)) {
	t.Helper()
	for isWaiting := false; !isWaiting && len(result) == 0; {
		var err error
		isWaiting, err = hasWaiter()
		check(t, err)
	}
}

func startPostgres(t *testing.T) *pgxpool.Pool {
	box := newSandbox(t)
	data := filepath.Join(box.dir, "data")
	box.run("initdb", "-D", data, "-U", "test", "--auth=trust", "--no-sync")
	box.start("postgres", "-D", data, "-c", "listen_addresses=", "-c", "unix_socket_directories="+box.dir)

	db, err := pgxpool.New(t.Context(), "host="+box.dir+" user=test dbname=postgres")
	check(t, err)
	t.Cleanup(db.Close)
	box.await(db.Ping)
	return db
}

// startMariaDB returns a function that connects to the server with the given setting of the driver.
func startMariaDB(t *testing.T) (connect func(setting string) *sql.DB) {
	box := newSandbox(t)
	data, socket := "--datadir="+filepath.Join(box.dir, "data"), filepath.Join(box.dir, "socket")
	tmp := "--tmpdir=" + box.dir // a starting server deletes the temporary tables that it finds, even another's
	box.run("mariadb-install-db", "--no-defaults", data, tmp, "--auth-root-authentication-method=normal")

	// With this setting, which newer versions turn on, the server itself would stop the control's lost update.
	const asInMySQL = "--loose-innodb-snapshot-isolation=OFF"
	box.start("mariadbd", "--no-defaults", data, tmp, "--socket="+socket, "--skip-networking", asInMySQL)

	return func(setting string) *sql.DB {
		db, err := sql.Open("mysql", "root@unix("+socket+")/test?multiStatements=true&"+setting)
		check(t, err)
		t.Cleanup(func() { db.Close() })
		box.await(db.PingContext)
		return db
	}
}

func startRedis(t *testing.T) *redis.Client {
	box := newSandbox(t)
	socket := filepath.Join(box.dir, "socket")
	box.start("redis-server", "--port", "0", "--unixsocket", socket, "--save", "")

	client := redis.NewClient(&redis.Options{Network: "unix", Addr: socket})
	t.Cleanup(func() { client.Close() })
	box.await(func(ctx context.Context) error { return client.Ping(ctx).Err() })
	return client
}

func TestRedisRejectsDelayedWrite(t *testing.T) {
	t.Parallel()
	ctx, client := t.Context(), startRedis(t)

	testFence(t, func(body string, token int64) error {
		return fences.SaveRedis(ctx, client, "report", body, token)
	}, func(body *string) error {
		return client.HGet(ctx, "report", "value").Scan(body)
	})

	for _, read := range []struct {
		token int64
		want  error
	}{{0, fences.ErrNoToken}, {2, nil}, {2, nil}, {1, fence.ErrStaleToken}} {
		if _, err := fences.LoadRedis(ctx, client, "draft", read.token); !errors.Is(err, read.want) {
			t.Errorf("a read with the token %d returned %v, want %v", read.token, err, read.want)
		}
	}
}
