package semaphore_test

import (
	"context"
	"log"

	"github.com/redlatch/redlatch"
)

// Three printers are shared by any number of processes. The slot says which one is free.
func ExampleSemaphore() {
	ctx, printers := context.Background(), locks.Semaphore("printers", 3)
	err := redlatch.DoWithLease(ctx, printers.Locker(), func(ctx context.Context, permit *redlatch.Lease) error {
		return printOn(ctx, permit.Slot()) // 0, 1 or 2
	})
	if err != nil {
		log.Print(err)
	}
}

// A job takes one permit for each gigabyte of a shared disk that it needs.
func ExampleSemaphore_AcquireN() {
	disk := locks.Semaphore("scratch-disk", 500)

	ctx := context.Background()
	lease, err := disk.AcquireN(ctx, 40)
	if err != nil {
		log.Fatal(err)
	}
	if err := lease.Run(ctx, encodeVideo); err != nil { // Run releases all 40
		log.Print(err)
	}
}
