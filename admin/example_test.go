package admin_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/redlatch/redlatch/admin"
)

func ExampleInspect() {
	state, err := admin.Inspect(context.Background(), locks.Mutex("report"))
	if err != nil {
		log.Fatal(err)
	}
	for _, holder := range state.Holders {
		fmt.Println(holder.Label, "has held the lock since", holder.Since)
	}
	for _, waiter := range state.Waiters {
		fmt.Println(waiter.Label, "has been waiting since", waiter.Since)
	}
}

// Take the lock from a holder that has had it for more than an hour.
func ExampleRevoke() {
	ctx, report := context.Background(), locks.Mutex("report")
	state, err := admin.Inspect(ctx, report)
	if err != nil {
		log.Fatal(err)
	}

	for _, holder := range state.Holders {
		if holder.Since.IsZero() || time.Since(holder.Since) < time.Hour {
			continue
		}
		// The ID belongs to one acquisition, so this cannot hit a holder that has come since.
		if err := admin.Revoke(ctx, report, holder.ID); err != nil {
			log.Print(err)
		}
	}
}
