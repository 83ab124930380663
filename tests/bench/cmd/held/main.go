// Held takes many leases, holds them, and tells what that has cost and how many were lost.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/tests/bench"
)

func main() {
	leases := flag.Int("leases", 10000, "how many")
	expiry := flag.Duration("expiry", 30*time.Second, "of each")
	during := flag.Duration("for", time.Minute, "how long they are held")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *leases, *expiry, *during); err != nil {
		fmt.Fprintln(os.Stderr, "held:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, leases int, expiry, during time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, 2*during+5*time.Minute)
	defer cancel()
	s, err := bench.Open(ctx, 1)
	if err != nil {
		return err
	}
	h, err := bench.MeasureHeld(ctx, s, bench.Ours(&redlatch.Options{Expiry: expiry})[0], leases, during)
	if err == nil {
		fmt.Printf("%d leases of %v, held for %v: %d lost; %.0f commands/s, client %.3f and server %.3f processors, %.0f bytes a lease, %d goroutines, %d at most\n",
			leases, expiry, during, h.Lost, h.Commands, h.ClientCPU, h.ServerCPU, h.Bytes, h.Goroutines, h.Peak)
	}
	return errors.Join(err, s.Close())
}
