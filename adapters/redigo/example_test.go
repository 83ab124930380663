package redigo_test

import (
	"context"
	"log"
	"time"

	"github.com/gomodule/redigo/redis"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/redigo"
)

// This example needs a server on localhost.
func Example() {
	pool := &redis.Pool{
		MaxIdle:     16,
		IdleTimeout: 3 * time.Minute,
		DialContext: func(ctx context.Context) (redis.Conn, error) {
			return redis.DialContext(ctx, "tcp", "localhost:6379", redis.DialReadTimeout(3*time.Second))
		},
	}
	defer pool.Close()

	locks, err := redlatch.New(&redlatch.Options{KeyPrefix: "lock:"}, redigo.New(pool))
	if err != nil {
		log.Print(err)
		return
	}
	defer locks.Close()

	if err := redlatch.Do(context.Background(), locks.Mutex("nightly-report"), writeReport); err != nil {
		log.Print(err)
	}
}
