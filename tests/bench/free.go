package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/proxy"
)

// This file measures locks that no other caller wants. A pair is an acquisition and its release.

func (b *bench) latency(ctx context.Context) string {
	one := load{addrs: b.oneNode(), processes: 1, callers: 1}
	loopback := b.measureFree(ctx, allContenders, b.rounds, one)

	// With a delay and few callers, the figures hardly vary, so one round is enough.
	near := b.measureFree(ctx, allContenders, 1, one.delayed(2*time.Millisecond))
	far := b.measureFree(ctx, allContenders, 1, one.delayed(10*time.Millisecond))

	return comparisonTable(allContenders, bareGoRedis,
		column{"Loopback, p50 µs", loopback, medianLatency},
		column{"Loopback, p99 µs", loopback, tailLatency},
		column{"2 ms, p50 µs", near, medianLatency},
		column{"10 ms, p50 µs", far, medianLatency},
		column{"Allocations", loopback, allocations})
}

func (b *bench) throughput(ctx context.Context) string {
	return b.throughputTable(ctx, load{addrs: b.oneNode(), processes: 1, callers: 64}, b.rounds)
}

func (b *bench) manyProcesses(ctx context.Context) string {
	return b.throughputTable(ctx, load{addrs: b.oneNode(), processes: 16, callers: 1}, 1)
}

func (b *bench) throughputTable(ctx context.Context, l load, delayedRounds int) string {
	loopback := b.measureFree(ctx, allContenders, b.rounds, l)
	near := b.measureFree(ctx, allContenders, delayedRounds, l.delayed(2*time.Millisecond))
	far := b.measureFree(ctx, allContenders, delayedRounds, l.delayed(10*time.Millisecond))

	return comparisonTable(allContenders, bareGoRedis,
		column{"Loopback, pairs/s", loopback, pairsPerSecond},
		column{"2 ms, pairs/s", near, pairsPerSecond},
		column{"10 ms, pairs/s", far, pairsPerSecond})
}

func (b *bench) fiveNodes(ctx context.Context) string {
	contenders := contendersWhere(func(c contender) bool {
		return c.isRedlatch() || strings.HasPrefix(c.name, "redsync")
	})
	one := b.measureFree(ctx, contenders, b.rounds, load{addrs: b.servers.Addrs(), processes: 1, callers: 1})
	many := b.measureFree(ctx, contenders, b.rounds, load{addrs: b.servers.Addrs(), processes: 1, callers: 64})

	return comparisonTable(contenders, redsyncGoRedis,
		column{"One caller, p50 µs", one, medianLatency},
		column{"64 callers, pairs/s", many, pairsPerSecond})
}

func (b *bench) persistence(ctx context.Context) string {
	contenders := contendersNamed(redlatchGoRedis, fencingGoRedis, redsyncGoRedis, redislockGoRedis, rueidislockName)
	measure := func(addrs []string, callers int) results {
		return b.measureFree(ctx, contenders, 1, load{addrs: addrs, processes: 1, callers: callers})
	}
	return comparisonTable(contenders, "",
		column{"One caller, no persistence, p50 µs", measure(b.oneNode(), 1), medianLatency},
		column{"With fsync, p50 µs", measure(b.durable.Addrs(), 1), medianLatency},
		column{"64 callers, no persistence, pairs/s", measure(b.oneNode(), 64), pairsPerSecond},
		column{"With fsync, pairs/s", measure(b.durable.Addrs(), 64), pairsPerSecond})
}

// A load is a number of callers that each lock their own name in a loop.
type load struct {
	addrs     []string
	processes int
	callers   int           // in each process
	delay     time.Duration // added to each round trip; only for one node
}

func (l load) delayed(delay time.Duration) load {
	l.delay = delay
	return l
}

func (b *bench) measureFree(ctx context.Context, contenders []contender, rounds int, l load) results {
	return b.inTurns(ctx, contenders, rounds, func(ctx context.Context, c contender) (sample, error) {
		j := job{Task: "free", Contender: c.name, Addrs: l.addrs, Callers: l.callers, Duration: b.turn}
		if l.delay > 0 {
			p, err := proxy.Start(l.addrs[0])
			if err != nil {
				return nil, err
			}
			defer p.Close()
			p.Delay(l.delay)
			j.Addrs = []string{p.Addr()}
		}

		samples, err := runWorkers[sample](ctx, slices.Repeat([]job{j}, l.processes)...)
		if err != nil {
			return nil, err
		}
		total := samples[0] // latency is reported only for single processes
		for _, s := range samples[1:] {
			total[pairsPerSecond] += s[pairsPerSecond]
		}
		return total, nil
	})
}

// warmUpPairs is enough for each caller to open connections and load scripts.
const warmUpPairs = 3

// lockFreeNames is the task in which each caller locks and releases its own name for j.Duration.
func lockFreeNames(ctx context.Context, j job, lock lockFunc) error {
	callers := make([]freeCaller, j.Callers)
	err := concurrently(j.Callers, func(i int) error {
		callers[i] = freeCaller{lock: lock, name: fmt.Sprintf("%s:%d", rand.Text()[:8], i)}
		return callers[i].run(ctx, warmUpPairs, 0)
	})
	if err := errors.Join(err, waitForStart()); err != nil {
		return err
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if err := concurrently(j.Callers, func(i int) error { return callers[i].run(ctx, 1, j.Duration) }); err != nil {
		return err
	}
	runtime.ReadMemStats(&after)

	var latencies []time.Duration
	var rate float64
	for _, c := range callers {
		latencies = append(latencies, c.latencies...)
		rate += float64(len(c.latencies)) / c.elapsed.Seconds()
	}
	return report(sample{
		pairsPerSecond: rate,
		medianLatency:  microseconds(quantile(latencies, 0.5)),
		tailLatency:    microseconds(quantile(latencies, 0.99)),
		allocations:    float64(after.Mallocs-before.Mallocs) / float64(len(latencies)),
	})
}

type freeCaller struct {
	lock lockFunc
	name string

	// These describe the most recent run.
	latencies []time.Duration
	elapsed   time.Duration
}

// run performs pairs until it has reached both minimums.
func (c *freeCaller) run(ctx context.Context, minPairs int, minDuration time.Duration) error {
	c.latencies, c.elapsed = nil, 0
	for start := time.Now(); len(c.latencies) < minPairs || c.elapsed < minDuration; {
		if err := lockAndRelease(ctx, c.lock, c.name); err != nil {
			return err
		}
		elapsed := time.Since(start)
		c.latencies = append(c.latencies, elapsed-c.elapsed)
		c.elapsed = elapsed
	}
	return nil
}

func lockAndRelease(ctx context.Context, lock lockFunc, name string) error {
	held, err := lock(ctx, name)
	if err != nil {
		return err
	}
	return held.Release(ctx)
}

// concurrently calls f(0) to f(n-1), each in its own goroutine, and returns one of their errors.
func concurrently(n int, f func(i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = f(i) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}

func microseconds(d time.Duration) float64 { return d.Seconds() * 1e6 }
