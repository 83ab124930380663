package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/redlatch/redlatch/conformance/redistest"
)

// settings control how long a run takes. main describes them.
type settings struct {
	turn   time.Duration
	rounds int
	trials int
}

// A bench holds the servers and settings of one run.
type bench struct {
	settings

	servers    *redistest.Group // five, without persistence
	durable    *redistest.Group // one, with "appendfsync always"
	conditions string           // describes the machine, for the caption of each section
	failures   []error
	figureData figureData
}

func newBench(ctx context.Context, s settings) (*bench, error) {
	load := "unknown"
	if data, err := os.ReadFile("/proc/loadavg"); err == nil {
		load, _, _ = strings.Cut(string(data), " ")
	}

	// Child processes, because a container's network would be measured too.
	servers, err := redistest.Open(ctx, 5, &redistest.Config{Kind: redistest.Process})
	if err != nil {
		return nil, err
	}
	durable, err := redistest.Open(ctx, 1, &redistest.Config{
		Kind: redistest.Process,
		Args: []string{"--appendonly", "yes", "--appendfsync", "always"},
	})
	if err != nil {
		return nil, errors.Join(err, servers.Close())
	}

	conditions := fmt.Sprintf("<sub>%s; %s/%s, %d cores, load average %s before the run; %s; %s.</sub>",
		time.Now().Format(time.DateOnly), runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), load,
		runtime.Version(), servers.Servers()[0].Version())
	return &bench{
		settings: s, servers: servers, durable: durable,
		conditions: conditions, figureData: make(figureData),
	}, nil
}

func (b *bench) close() error { return errors.Join(b.servers.Close(), b.durable.Close()) }

func (b *bench) oneNode() []string { return b.servers.Addrs()[:1] }

// recordFailure notes a measurement that failed. The run continues, but exits with an error.
func (b *bench) recordFailure(err error) {
	log.Print(err)
	b.failures = append(b.failures, err)
}

// A sample has the figures from one turn.
type sample map[metric]float64

// results has the samples of each contender, by name.
type results map[string][]sample

// median returns a contender's median figure. It reports false if all its turns failed.
func (r results) median(name string, m metric) (float64, bool) {
	var values []float64
	for _, s := range r[name] {
		values = append(values, s[m])
	}
	return quantile(values, 0.5), len(values) > 0
}

// quantile returns the q-quantile of values, or zero if there are none. It sorts values.
func quantile[T ~int | ~int64 | ~float64](values []T, q float64) T {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[int(q*float64(len(values)-1))]
}

// maxTurnOverhead bounds the time that a turn takes beyond settings.turn, in case a library hangs. It allows for the
// longest schedule of requests, which takes about 50 s.
const maxTurnOverhead = 2 * time.Minute

// inTurns measures each contender once per round, in random order, so that a change in the machine's
// speed does not favor any of them.
func (b *bench) inTurns(
	ctx context.Context, contenders []contender, rounds int, measure func(context.Context, contender) (sample, error),
) results {
	r := make(results)
	for range rounds {
		for _, i := range rand.Perm(len(contenders)) {
			c := contenders[i]
			turnCtx, cancel := context.WithTimeout(ctx, b.turn+maxTurnOverhead)
			s, err := measure(turnCtx, c)
			cancel()

			switch {
			case ctx.Err() != nil:
				return r
			case err != nil:
				b.recordFailure(fmt.Errorf("%s: %w", c.name, err))
			default:
				r[c.name] = append(r[c.name], s)
			}
		}
	}
	return r
}
