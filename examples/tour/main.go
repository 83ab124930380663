// Command tour shows redlatch at work on three Redis servers that run inside this process: how processes
// wait for a lock, and what happens when a holder or a server fails. It takes about ten seconds, and checks
// each of its claims.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/alicebob/miniredis/v2"
)

func main() {
	if err := run(context.Background(), os.Stdout); err != nil {
		log.Fatal(err)
	}
}

// A tour has what the chapters share.
type tour struct {
	printer
	servers []*miniredis.Miniredis
	addrs   []string
}

func run(ctx context.Context, out io.Writer) error {
	t := &tour{out: out}
	for range 3 {
		server := miniredis.NewMiniRedis()
		server.ClockTTL(true) // let keys expire in real time
		if err := server.Start(); err != nil {
			return err
		}
		defer server.Close()
		t.servers, t.addrs = append(t.servers, server), append(t.addrs, server.Addr())
	}

	t.heading("A tour of redlatch")
	t.printf("Three independent Redis servers are running inside this program.")
	t.printf("A process holds a lock when two of them have granted it.")

	chapters := []struct {
		title string
		run   func(context.Context) error
	}{
		{"A mutex: five processes each make four deposits into one account", t.mutex},
		{"A holder loses its network, and keeps working anyway", t.partition},
		{"One server fails, and then another", t.outage},
		{"A reader-writer lock: readers share it, and a writer has it alone", t.readersAndWriter},
		{"A semaphore: six processes share three printers", t.semaphore},
	}
	for i, chapter := range chapters {
		t.heading(fmt.Sprintf("%d. %s", i+1, chapter.title))
		if err := chapter.run(ctx); err != nil {
			return fmt.Errorf("chapter %d: %w", i+1, err)
		}
	}

	t.heading("That was the tour. Its code is in examples/tour.")
	return nil
}
