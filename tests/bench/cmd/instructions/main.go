// Instructions counts what a server executes for one lock and unlock of each contender, on
// redis-server under valgrind, and prints a table.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/redlatch/redlatch/tests/bench"
)

func main() {
	only := flag.String("only", "", "contenders whose names have this in them")
	pairs := flag.Int("pairs", 1000, "how many to count")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	results, err := bench.MeasureInstructions(ctx, bench.Select(bench.Contenders(), func(c bench.Contender) bool {
		return strings.Contains(c.String(), *only)
	}), *pairs)
	for _, r := range results {
		fmt.Printf("%-45s %6.1f k\n", r.Contender, r.Pair/1e3)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "instructions:", err)
		os.Exit(1)
	}
}
