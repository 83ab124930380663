package election_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/election"
)

func ExampleRun() {
	lead := func(ctx context.Context, lease *redlatch.Lease) error {
		fmt.Println("this process is the leader in term", lease.Token())
		<-ctx.Done() // a real leader works until ctx ends
		return nil
	}
	if err := election.Run(context.Background(), locks.Mutex("leader"), lead); err != nil {
		log.Fatal(err)
	}
}

func ExampleWatch() {
	for term, err := range election.Watch(context.Background(), locks.Mutex("leader"), time.Second) {
		switch {
		case err != nil:
			log.Print(err)
		case term == nil:
			fmt.Println("there is no leader")
		default:
			fmt.Println(term.Leader, "is the leader")
		}
	}
}
