package redlatchtest_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/redlatchtest"
)

// Two providers on the same node contend as two processes would. In a test, create them with
// redlatchtest.New(t, nil, node), which also closes them.
func ExampleNode() {
	ctx := context.Background()
	node := new(redlatchtest.Node)

	first, err := redlatch.New(nil, node)
	if err != nil {
		log.Fatal(err)
	}
	defer first.Close()

	second, err := redlatch.New(nil, node)
	if err != nil {
		log.Fatal(err)
	}
	defer second.Close()

	err = redlatch.Do(ctx, first.Mutex("report"), func(ctx context.Context) error {
		_, err := second.Mutex("report").TryLock(ctx)
		return err
	})
	fmt.Println("busy:", errors.Is(err, redlatch.ErrNotAcquired))
	// Output: busy: true
}

// Test what your code does while Redis is unavailable.
func ExampleNode_Fail() {
	node := new(redlatchtest.Node)
	locks, err := redlatch.New(nil, node)
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	writeReport := func(context.Context) error {
		fmt.Println("writing the report")
		return nil
	}

	node.Fail(errors.New("LOADING Redis is loading the dataset in memory"))
	fmt.Println(redlatch.Do(context.Background(), locks.Mutex("report"), writeReport))

	node.Recover()
	fmt.Println(redlatch.Do(context.Background(), locks.Mutex("report"), writeReport))
	// Output:
	// redlatch: mutex "report": node 0: LOADING Redis is loading the dataset in memory
	// writing the report
	// <nil>
}

// Test what your code does when it loses its lock.
func ExampleNode_Restart() {
	node := new(redlatchtest.Node)
	locks, err := redlatch.New(nil, node)
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	ctx, report := context.Background(), locks.Mutex("report")
	err = redlatch.DoWithLease(ctx, report, func(ctx context.Context, lease *redlatch.Lease) error {
		node.Restart()

		// Otherwise the holder would find out up to two seconds later.
		_ = lease.Confirm(ctx)

		fmt.Println("context:", ctx.Err())
		return nil
	})
	fmt.Println("lost:", errors.Is(err, redlatch.ErrLost))
	// Output:
	// context: context canceled
	// lost: true
}
