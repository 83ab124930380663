package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/redlatch/redlatch"
	adapter "github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/tests/clients"
)

// A contender is a library on a particular Redis client.
type contender struct {
	name string

	// connect returns a lock function for the given nodes. If ttl is zero, locks have the library's
	// default. Nothing needs closing, because each worker process connects only once.
	connect func(addrs []string, ttl time.Duration) (lockFunc, error)
}

// A lockFunc waits until it holds the named lock or ctx ends.
type lockFunc func(ctx context.Context, name string) (lease, error)

// A lease is a held lock. [*redlatch.Lease] has these methods, and other libraries are adapted to them.
type lease interface {
	Release(ctx context.Context) error

	// Context returns a context that ends when the holder must stop working. For a library that does
	// not extend locks by itself, calling it starts a goroutine that does.
	Context() context.Context

	// Token returns the fencing token, or zero if the library has none.
	Token() int64
}

// These names are used outside the lists of contenders.
const (
	bareGoRedis        = "bare go-redis"
	bareGoRedisAgain   = "bare go-redis, again" // shows the noise
	redlatchGoRedis    = "redlatch on go-redis"
	redlatchTwoMethods = "redlatch, two-method adapter"
	redlatchFixedTTL   = "redlatch, fixed TTL"
	redlatchReadLock   = "redlatch read lock"
	redsyncGoRedis     = "redsync on go-redis"
	redsyncRedigo      = "redsync on redigo"
	redislockGoRedis   = "redislock on go-redis"
	rueidislockName    = "rueidislock"
	bareSemaphore      = "bare semaphore"
)

var mutexContenders = []contender{
	{bareGoRedis, connectBareGoRedis},
	{bareGoRedisAgain, connectBareGoRedis},
	{"bare rueidis", connectBareRueidis},
	{redlatchGoRedis, connectRedlatch(clients.GoRedis, lockMutex)},
	{"redlatch on redigo", connectRedlatch(clients.Redigo, lockMutex)},
	{"redlatch on rueidis", connectRedlatch(clients.Rueidis, lockMutex)},
	{"redlatch on go-redis, token read", connectRedlatch(clients.GoRedis, lockMutexAndReadToken)},
	{redsyncGoRedis, connectRedsync(goRedisPool)},
	{redsyncRedigo, connectRedsync(redigoPool)},
	{redislockGoRedis, connectRedislock},
	{rueidislockName, connectRueidislock},
}

// sharedContenders are the locks that have room for all callers at once.
var sharedContenders = []contender{
	{bareSemaphore, connectBareSemaphore},
	{"redlatch permit", connectRedlatch(clients.GoRedis, acquirePermit)},
	{redlatchReadLock, connectRedlatch(clients.GoRedis, lockForReading)},
}

// redlatchVariants are the ways of using a mutex on go-redis that make a difference when it is busy.
var redlatchVariants = []contender{
	{redlatchFixedTTL, connectRedlatch(clients.GoRedis, lockWithFixedTTL)},
	{redlatchTwoMethods, connectTwoMethods(lockMutex)},
	{"redlatch, two-method adapter, fixed TTL", connectTwoMethods(lockWithFixedTTL)},
}

// writeLock is the rival of redlatchReadLock.
var writeLock = contender{"redlatch write lock", connectRedlatch(clients.GoRedis, lockForWriting)}

// yieldingJob is a batch job that lets other waiters go first.
var yieldingJob = contender{"redlatch, yielding", connectRedlatch(clients.GoRedis, lockWhenIdle)}

var allContenders = slices.Concat(
	mutexContenders, redlatchVariants, sharedContenders, []contender{writeLock, yieldingJob},
)

func (c contender) isPeer() bool {
	return !strings.HasPrefix(c.name, "redlatch") && !strings.HasPrefix(c.name, "bare")
}

func contendersNamed(names ...string) []contender {
	isUnwanted := func(c contender) bool { return !slices.Contains(names, c.name) }
	return slices.DeleteFunc(slices.Clone(allContenders), isUnwanted)
}

func newGoRedis(addr string) *goredis.Client { return goredis.NewClient(&goredis.Options{Addr: addr}) }

// redigoMaxIdle replaces the default of zero, which opens a new connection for every command.
const redigoMaxIdle = 128

func newRedigo(addr string) *redigo.Pool {
	return &redigo.Pool{MaxIdle: redigoMaxIdle, Dial: func() (redigo.Conn, error) { return redigo.Dial("tcp", addr) }}
}

func rueidisOptions(addr string) rueidis.ClientOption {
	return rueidis.ClientOption{InitAddress: []string{addr}}
}

// An acquireFunc takes one of redlatch's kinds of lock.
type acquireFunc func(ctx context.Context, p *redlatch.Provider, name string) (lease, error)

func lockMutex(ctx context.Context, p *redlatch.Provider, name string) (lease, error) {
	return p.Mutex(name).Lock(ctx)
}

// Reading the token makes a release more expensive, because the nodes then have to remember it.
func lockMutexAndReadToken(ctx context.Context, p *redlatch.Provider, name string) (lease, error) {
	held, err := p.Mutex(name).Lock(ctx)
	if err == nil {
		held.Token()
	}
	return held, err
}

func lockWithFixedTTL(ctx context.Context, p *redlatch.Provider, name string) (lease, error) {
	return p.Mutex(name).With(redlatch.LockOptions{TTL: redlatchTTL}).Lock(ctx)
}

// lockWhenIdle is the loop that docs/troubleshooting.md recommends for a batch job.
func lockWhenIdle(ctx context.Context, p *redlatch.Provider, name string) (lease, error) {
	mutex := p.Mutex(name)
	for start := time.Now(); time.Since(start) < time.Minute; {
		held, err := mutex.TryLock(ctx)
		if !errors.Is(err, redlatch.ErrNotAcquired) {
			return held, err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return mutex.Lock(ctx)
}

func lockForReading(ctx context.Context, p *redlatch.Provider, name string) (lease, error) {
	return p.RWMutex(name).RLock(ctx)
}

func lockForWriting(ctx context.Context, p *redlatch.Provider, name string) (lease, error) {
	return p.RWMutex(name).Lock(ctx)
}

func acquirePermit(ctx context.Context, p *redlatch.Provider, name string) (lease, error) {
	return p.Semaphore(name, semaphoreLimit).Acquire(ctx)
}

func connectRedlatch(client string, acquire acquireFunc) func([]string, time.Duration) (lockFunc, error) {
	return func(addrs []string, ttl time.Duration) (lockFunc, error) {
		var nodes []redlatch.Scripter
		for _, addr := range addrs {
			node, _, err := clients.Dial(client, clients.Endpoint{Addrs: []string{addr}, MaxIdle: redigoMaxIdle})
			if err != nil {
				return nil, err
			}
			nodes = append(nodes, node)
		}
		return withProvider(acquire, ttl, nodes...)
	}
}

// connectTwoMethods hides the adapter's optional methods, so that it can neither pipeline nor subscribe.
func connectTwoMethods(acquire acquireFunc) func([]string, time.Duration) (lockFunc, error) {
	return func(addrs []string, ttl time.Duration) (lockFunc, error) {
		return withProvider(acquire, ttl, struct{ redlatch.Scripter }{adapter.New(newGoRedis(addrs[0]))})
	}
}

func withProvider(acquire acquireFunc, ttl time.Duration, nodes ...redlatch.Scripter) (lockFunc, error) {
	provider, err := redlatch.New(&redlatch.Options{Expiry: ttl}, nodes...)
	return func(ctx context.Context, name string) (lease, error) {
		return acquire(ctx, provider, name)
	}, err
}
