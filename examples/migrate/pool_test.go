package migrate

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	redisv8 "github.com/go-redis/redis/v8"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	redsyncv8 "github.com/go-redsync/redsync/v4/redis/goredis/v8"
	redsyncredigo "github.com/go-redsync/redsync/v4/redis/redigo"
	redigo "github.com/gomodule/redigo/redis"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

var pools = map[string]func(t *testing.T, addr string) redsyncredis.Pool{
	"go-redis v8": func(t *testing.T, addr string) redsyncredis.Pool {
		client := redisv8.NewClient(&redisv8.Options{Addr: addr})
		t.Cleanup(func() { client.Close() })
		return redsyncv8.NewPool(client)
	},
	"redigo": func(t *testing.T, addr string) redsyncredis.Pool {
		pool := &redigo.Pool{MaxIdle: 8, Dial: func() (redigo.Conn, error) { return redigo.Dial("tcp", addr) }}
		t.Cleanup(func() { pool.Close() })
		return redsyncredigo.NewPool(pool)
	},
}

func TestLocksWorkOnRedsyncPools(t *testing.T) {
	for name, newPool := range pools {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 3, nil)
			newProcess := func() *redlatch.Provider {
				var nodes []redlatch.Scripter
				for _, server := range servers {
					nodes = append(nodes, poolScripter{newPool(t, server.Addr())})
				}
				return newProvider(t, nodes...)
			}
			a, b := newProcess(), newProcess()

			t.Run("exclusion", func(t *testing.T) { testExclusion(t, a, b) })
			t.Run("other kinds", func(t *testing.T) { testOtherKinds(t, a, b) })
			t.Run("outage", func(t *testing.T) { testOutage(t, a, servers) })
		})
	}
}

func testExclusion(t *testing.T, processes ...*redlatch.Provider) {
	const goroutines, rounds = 4, 5

	var counter atomic.Int64
	increment := func(context.Context) error {
		value := counter.Load()
		time.Sleep(5 * time.Millisecond)
		counter.Store(value + 1)
		return nil
	}

	var wg sync.WaitGroup
	for i := range goroutines {
		mutex := processes[i%len(processes)].Mutex("counter")
		wg.Go(func() {
			for range rounds {
				if err := redlatch.Do(t.Context(), mutex, increment); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	if got := counter.Load(); got != goroutines*rounds {
		t.Errorf("the counter is %d, want %d", got, goroutines*rounds)
	}
}

func testOtherKinds(t *testing.T, a, b *redlatch.Provider) {
	semaphore := func(locks *redlatch.Provider) redlatch.Locker {
		s := locks.Semaphore("permit", 1)
		return s.Locker()
	}

	conflicts := [][2]redlatch.Locker{
		{a.RWMutex("catalog").RLocker(), b.RWMutex("catalog")},
		{semaphore(a), semaphore(b)},
	}
	for _, pair := range conflicts {
		lease, err := pair[0].Lock(t.Context())
		want.NoError(t, err)
		err = lease.Run(t.Context(), func(ctx context.Context) error {
			if _, err := pair[1].TryLock(ctx); !errors.Is(err, redlatch.ErrNotAcquired) {
				t.Errorf("TryLock(%s) = %v, want ErrNotAcquired", pair[1].Name(), err)
			}
			return lease.Confirm(ctx)
		})
		if err != nil {
			t.Error(err)
		}
	}

	if _, err := a.OwnedLock("deploy").TryAcquire(t.Context(), "ada", time.Minute, []byte("data")); err != nil {
		t.Fatal(err)
	}
	if record, err := b.OwnedLock("deploy").ForceRelease(t.Context()); string(record.Data) != "data" {
		t.Errorf("ForceRelease = %+v, %v; want ada's record", record, err)
	}
}

func testOutage(t *testing.T, locks *redlatch.Provider, servers []*redistest.Server) {
	redistest.Do(t, servers[0].Kill)
	redistest.Do(t, servers[1].Kill)

	var nodeErr *redlatch.NodeError
	if err := locks.Ping(t.Context()); !errors.As(err, &nodeErr) || !nodeErr.Temporary() {
		t.Errorf("Ping = %v without a majority, want a temporary NodeError", err)
	}

	redistest.Do(t, servers[0].Restart) // its script cache is now empty
	mutex := redlatch.Within(redlatch.WaitForReady(locks.Mutex("report")), time.Minute)
	if err := redlatch.Do(t.Context(), mutex, func(context.Context) error { return nil }); err != nil {
		t.Error(err)
	}
}
