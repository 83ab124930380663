package redigo_test

import (
	"context"
	"testing"
	"time"

	"github.com/gomodule/redigo/redis"

	"github.com/redlatch/redlatch/adapters/redigo"
	"github.com/redlatch/redlatch/conformance"
	"github.com/redlatch/redlatch/core"
)

// newPool returns a pool as redigo's documentation sets it up, without any timeouts.
func newPool(addr string, options ...redis.DialOption) *redis.Pool {
	return &redis.Pool{MaxIdle: 8, Dial: func() (redis.Conn, error) { return redis.Dial("tcp", addr, options...) }}
}

func TestConformance(t *testing.T) {
	runSuite(t, func(addr string) *redis.Pool { return newPool(addr) })
}

func TestConformanceWithLimitedPool(t *testing.T) {
	skipIfShort(t)
	runSuite(t, func(addr string) *redis.Pool {
		pool := newPool(addr)
		pool.MaxActive = 4
		return pool
	})
}

// TestConformanceWithOptions changes the remaining options that affect the adapter at once.
func TestConformanceWithOptions(t *testing.T) {
	skipIfShort(t)
	runSuite(t, func(addr string) *redis.Pool {
		return &redis.Pool{
			MaxIdle: 4, MaxActive: 4, Wait: true,
			DialContext: func(ctx context.Context) (redis.Conn, error) {
				return redis.DialContext(ctx, "tcp", addr, redis.DialReadTimeout(3*time.Second))
			},
			TestOnBorrow: func(conn redis.Conn, _ time.Time) error {
				_, err := conn.Do("PING")
				return err
			},
		}
	})
}

func runSuite(t *testing.T, poolFor func(addr string) *redis.Pool) {
	t.Parallel()
	conformance.Run(t, serverAddrs(t), func(t *testing.T, addr string) core.Scripter {
		pool := poolFor(addr)
		t.Cleanup(func() {
			for range pool.MaxActive { // with Wait, redigo 1.9.3's Close races with a call that is giving its slot back
				defer pool.Get().Close()
			}
			pool.Close()
		})
		return redigo.NewAt(pool, addr)
	}, nil)
}

func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("-short tests only a pool with the default options")
	}
}
