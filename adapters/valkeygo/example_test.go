// Code generated from adapters/rueidis/example_test.go by scripts/valkeygo.sh; DO NOT EDIT.

package valkeygo_test

import (
	"context"
	"log"

	"github.com/valkey-io/valkey-go"

	"github.com/redlatch/redlatch"
	adapter "github.com/redlatch/redlatch/adapters/valkeygo"
)

// This example needs a server on localhost.
func Example() {
	client, err := valkey.NewClient(valkey.ClientOption{InitAddress: []string{"localhost:6379"}})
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
