// Peers measures redlatch beside other lock libraries and the bare clients, and writes
// docs/benchmarks.md with its plot and bench/results.md.
//
//	go run ./cmd/peers
//
// It starts the servers that it needs and stops them; it takes about ten minutes. If two
// holders of one lock overlap, or anything else fails, it prints what it has, writes no
// files and exits with status 1.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/redlatch/redlatch/tests/bench"
)

func main() {
	out := flag.String("out", "..", "write into this copy of the repository")
	short := flag.Bool("short", false, "some seconds instead of minutes; the numbers mean nothing then")
	limit := flag.Duration("limit", 30*time.Minute, "give up after this long")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	defer time.AfterFunc(*limit, stop).Stop() // see bench.Run
	if err := run(ctx, *out, *short); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out string, short bool) error {
	results, err := bench.Run(ctx, short, func(step string) {
		fmt.Printf("%s  %s\n", time.Now().Format(time.TimeOnly), step)
	})
	if results == nil {
		return err
	}
	fmt.Print(results.Tables())
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(out, "docs", "benchmarks.md"), []byte(results.Markdown()), 0o644),
		os.WriteFile(filepath.Join(out, "docs", "benchmarks.svg"), []byte(results.SVG()), 0o644),
		os.WriteFile(filepath.Join(out, "bench", "results.md"), []byte(results.Tables()), 0o644),
	)
}
