package election_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/redlatch/redlatch/election"
)

func ExampleRun() {
	err := election.Run(context.Background(), locks.Mutex("leader"), func(ctx context.Context) error {
		fmt.Println("this process is the leader")
		<-ctx.Done() // a real leader works until ctx ends
		return nil
	})
	if err != nil {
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
