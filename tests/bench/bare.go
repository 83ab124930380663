package main

import (
	"context"
	"math/rand/v2"
	"strconv"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
)

// The bare contenders send the two commands of the simplest Redis lock: SET NX PX to acquire, and a
// script to release. They fail if the lock is held.

const (
	bareTTLMillis    = 30_000
	compareAndDelete = `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0`
)

func newOwnerID() string { return strconv.FormatUint(rand.Uint64(), 16) }

// A bareLease is the function that releases a bare lock.
type bareLease func(context.Context) error

func (l bareLease) Release(ctx context.Context) error { return l(ctx) }
func (bareLease) Context() context.Context            { return context.Background() }
func (bareLease) Token() int64                        { return 0 }

func connectBareGoRedis(addrs []string, _ time.Duration) (lockFunc, error) {
	client, script := newGoRedis(addrs[0]), goredis.NewScript(compareAndDelete)
	return func(ctx context.Context, name string) (lease, error) {
		id := newOwnerID()
		release := func(ctx context.Context) error { return script.Run(ctx, client, []string{name}, id).Err() }
		return bareLease(release), client.Do(ctx, "SET", name, id, "NX", "PX", bareTTLMillis).Err()
	}, nil
}

func connectBareRedigo(addrs []string, _ time.Duration) (lockFunc, error) {
	pool, script := newRedigo(addrs[0]), redigo.NewScript(1, compareAndDelete)
	return func(_ context.Context, name string) (lease, error) {
		id := newOwnerID()
		release := func(context.Context) error {
			conn := pool.Get()
			defer conn.Close()
			_, err := script.Do(conn, name, id)
			return err
		}
		conn := pool.Get()
		defer conn.Close()
		_, err := redigo.String(conn.Do("SET", name, id, "NX", "PX", bareTTLMillis))
		return bareLease(release), err
	}, nil
}

func connectBareRueidis(addrs []string, _ time.Duration) (lockFunc, error) {
	client, err := rueidis.NewClient(rueidisOptions(addrs[0]))
	script := rueidis.NewLuaScript(compareAndDelete)
	return func(ctx context.Context, name string) (lease, error) {
		id := newOwnerID()
		release := func(ctx context.Context) error {
			return script.Exec(ctx, client, []string{name}, []string{id}).Error()
		}
		set := client.B().Set().Key(name).Value(id).Nx().PxMilliseconds(bareTTLMillis).Build()
		return bareLease(release), client.Do(ctx, set).Error()
	}, err
}
