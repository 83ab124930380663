package schedule_test

import (
	"context"
	"errors"
	"log"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/schedule"
)

// Every replica's scheduler runs this once an hour.
func ExampleOnce() {
	if err := schedule.Once(context.Background(), locks.Mutex("digest"), 30*time.Minute, sendDigest); err != nil {
		log.Print(err)
	}
}

// Every replica's scheduler runs this once a day, and the job needs a fencing token.
func ExampleClaim() {
	ctx := context.Background()
	lease, err := schedule.Claim(ctx, locks.Mutex("billing"), 12*time.Hour)
	if errors.Is(err, redlatch.ErrNotAcquired) {
		return // another replica has this run
	}
	if err == nil {
		err = lease.Run(ctx, func(ctx context.Context) error { return writeBills(ctx, lease.Token()) })
	}
	if err != nil {
		log.Print(err)
	}
}
