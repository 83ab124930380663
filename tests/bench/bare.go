package main

import (
	"context"
	"math/rand/v2"
	"strconv"
	"time"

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

// takePermit is the simplest semaphore: a sorted set of the holders, scored by the time at which they expire.
const takePermit = `
local id, limit, ttl = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)

redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now)
if redis.call('ZCARD', KEYS[1]) >= limit then return redis.error_reply('no permit is free') end
redis.call('ZADD', KEYS[1], now + ttl, id)
return redis.call('PEXPIRE', KEYS[1], ttl)`

// connectBareSemaphore gives each caller a connection, so that the default pool does not limit the baseline.
func connectBareSemaphore(addrs []string, _ time.Duration) (lockFunc, error) {
	client := goredis.NewClient(&goredis.Options{Addr: addrs[0], PoolSize: manyCallers})
	script := goredis.NewScript(takePermit)
	return func(ctx context.Context, name string) (lease, error) {
		id := newOwnerID()
		release := func(ctx context.Context) error { return client.ZRem(ctx, name, id).Err() }
		return bareLease(release), script.Run(ctx, client, []string{name}, id, semaphoreLimit, bareTTLMillis).Err()
	}, nil
}
