package main

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	redsyncgoredis "github.com/go-redsync/redsync/v4/redis/goredis/v9"
	redsyncredigo "github.com/go-redsync/redsync/v4/redis/redigo"
	"github.com/redis/rueidis/rueidislock"
)

// The TTL of each library when none is given. redislock has no default, so this is the one in its README.
const (
	redlatchTTL    = 30 * time.Second
	redsyncTTL     = 8 * time.Second
	redislockTTL   = 30 * time.Second
	rueidislockTTL = 5 * time.Second
)

func goRedisPool(addr string) redsyncredis.Pool { return redsyncgoredis.NewPool(newGoRedis(addr)) }
func redigoPool(addr string) redsyncredis.Pool  { return redsyncredigo.NewPool(newRedigo(addr)) }

func connectRedsync(newPool func(addr string) redsyncredis.Pool) func([]string, time.Duration) (lockFunc, error) {
	return func(addrs []string, ttl time.Duration) (lockFunc, error) {
		var pools []redsyncredis.Pool
		for _, addr := range addrs {
			pools = append(pools, newPool(addr))
		}
		client := redsync.New(pools...)
		ttl = cmp.Or(ttl, redsyncTTL)

		return func(ctx context.Context, name string) (lease, error) {
			mutex := client.NewMutex(name, redsync.WithExpiry(ttl))
			for { // LockContext gives up after 32 attempts
				err := mutex.LockContext(ctx)
				_, taken := errors.AsType[*redsync.ErrTaken](err)
				if busy := taken || errors.Is(err, redsync.ErrFailed); !busy || ctx.Err() != nil {
					return redsyncLease{mutex, ttl}, err
				}
			}
		}, nil
	}
}

type redsyncLease struct {
	mutex *redsync.Mutex
	ttl   time.Duration
}

func (l redsyncLease) Token() int64 { return 0 }

func (l redsyncLease) Release(ctx context.Context) error {
	_, err := l.mutex.UnlockContext(ctx)
	return err
}

// Context is as careful as redsync's API allows, since its documentation has no recipe: the context
// ends when an extension fails, or at the time that Until reports.
func (l redsyncLease) Context() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	expiry := time.AfterFunc(time.Until(l.mutex.Until()), cancel)
	go func() {
		defer cancel()
		for range time.Tick(l.ttl / 3) {
			if extended, _ := l.mutex.ExtendContext(ctx); !extended {
				return
			}
			expiry.Reset(time.Until(l.mutex.Until()))
		}
	}()
	return ctx
}

// connectRedislock sets a retry strategy, without which Obtain does not wait at all.
func connectRedislock(addrs []string, ttl time.Duration) (lockFunc, error) {
	client := redislock.New(newGoRedis(addrs[0]))
	options := &redislock.Options{RetryStrategy: redislock.LinearBackoff(10 * time.Millisecond)}
	ttl = cmp.Or(ttl, redislockTTL)

	return func(ctx context.Context, name string) (lease, error) {
		for { // Obtain gives up after one TTL
			lock, err := client.Obtain(ctx, name, ttl, options)
			busy := errors.Is(err, redislock.ErrNotObtained) || errors.Is(err, context.DeadlineExceeded)
			if !busy || ctx.Err() != nil {
				return redislockLease{lock, ttl}, err
			}
		}
	}, nil
}

type redislockLease struct {
	lock *redislock.Lock
	ttl  time.Duration
}

func (l redislockLease) Token() int64                      { return 0 }
func (l redislockLease) Release(ctx context.Context) error { return l.lock.Release(ctx) }

// Context follows the advice in redislock's README: refresh at a third of the TTL, and stop the work
// when that fails.
func (l redislockLease) Context() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for range time.Tick(l.ttl / 3) {
			if l.lock.Refresh(ctx, l.ttl, nil) != nil {
				return
			}
		}
	}()
	return ctx
}

func connectRueidislock(addrs []string, ttl time.Duration) (lockFunc, error) {
	locker, err := rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption: rueidisOptions(addrs[0]),
		KeyValidity:  ttl,

		// Its README recommends these for a single server.
		KeyMajority:    1,
		NoLoopTracking: true,

		// An attempt that exceeds the default of 20 ms can leave the caller waiting for a notification
		// that never comes.
		TryNextAfter: time.Second,
	})
	return func(ctx context.Context, name string) (lease, error) {
		held, release, err := locker.WithContext(ctx, name)
		return rueidisLease{held, release}, err
	}, err
}

type rueidisLease struct {
	ctx     context.Context
	release context.CancelFunc
}

func (l rueidisLease) Token() int64             { return 0 }
func (l rueidisLease) Context() context.Context { return l.ctx }

func (l rueidisLease) Release(context.Context) error {
	l.release() // returns when the key has been deleted
	return nil
}
