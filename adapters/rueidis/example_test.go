package rueidis_test

import (
	"context"
	"log"

	"github.com/redis/rueidis"

	"github.com/redlatch/redlatch"
	adapter "github.com/redlatch/redlatch/adapters/rueidis"
)

// This example needs a server on localhost.
func Example() {
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{"localhost:6379"}})
	if err != nil {
		log.Print(err)
		return
	}
	defer client.Close()

	locks, err := redlatch.New(&redlatch.Options{KeyPrefix: "lock:"}, adapter.New(client))
	if err != nil {
		log.Print(err)
		return
	}
	defer locks.Close()

	if err := redlatch.Do(context.Background(), locks.Mutex("nightly-report"), writeReport); err != nil {
		log.Print(err)
	}
}
