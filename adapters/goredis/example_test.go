package goredis_test

import (
	"context"
	"log"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
)

// This example needs a server on localhost.
func Example() {
	client := redis.NewClient(&redis.Options{Addr: "localhost:6379"})
	defer client.Close()

	locks, err := redlatch.New(&redlatch.Options{KeyPrefix: "lock:"}, goredis.New(client))
	if err != nil {
		log.Print(err)
		return
	}
	defer locks.Close()

	if err := redlatch.Do(context.Background(), locks.Mutex("nightly-report"), writeReport); err != nil {
		log.Print(err)
	}
}
