package owned_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redlatch/redlatch/owned"
)

// The first step of a pipeline waits for its turn, and locks an environment for the steps that follow.
func ExampleLock_Acquire() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()

	lock := locks.OwnedLock("deploy/prod")
	record, err := lock.Acquire(ctx, "pipeline-4711/web", time.Hour, []byte("release 2.4"))

	var held *owned.HeldError
	if errors.As(err, &held) && held.SameOwner { // an earlier try of this step has locked it, perhaps long ago
		record, err = lock.Renew(ctx, "pipeline-4711/web", time.Hour)
	}

	switch {
	case err == nil:
		fmt.Println("locked until", record.ValidUntil)
	case errors.As(err, &held) && held.Holder.Owner != "":
		log.Fatalf("%q is still deploying %s", held.Holder.Owner, held.Holder.Data)
	default:
		log.Fatal(err)
	}
}

// A cart gets both seats or neither. A later request, in any process, renews or releases the same set.
func ExampleAll() {
	seats := owned.All(locks.OwnedLock("seat:7"), locks.OwnedLock("seat:8"))
	_, err := seats.TryAcquire(context.Background(), "cart-4711", 10*time.Minute, nil)

	var held *owned.HeldError
	switch {
	case err == nil, errors.As(err, &held) && held.SameOwner:
		fmt.Println("the seats are yours")
	case held != nil:
		fmt.Println(held.Name, "is taken")
	default:
		log.Fatal(err)
	}
}

// A later step, in another process, checks that the pipeline still has the lock and asks for more time.
func ExampleLock_Renew() {
	lock := locks.OwnedLock("deploy/prod")
	record, err := lock.Renew(context.Background(), "pipeline-4711/web", time.Hour)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("deploying with fencing token", record.Token)
}

// The last step releases the lock. If it has expired meanwhile, that is no reason to fail.
func ExampleLock_Release() {
	lock := locks.OwnedLock("deploy/prod")
	err := lock.Release(context.Background(), "pipeline-4711/web")
	if err != nil && !errors.Is(err, owned.ErrNotLocked) {
		log.Fatal(err)
	}
}
