package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/proxy"
)

// This file measures locks for which no caller has to wait. A pair is an acquisition and its release.

const (
	manyCallers    = 64
	semaphoreLimit = 100
)

// networkDelay is added to each round trip, to stand for a server in another zone. With it, the
// results hardly vary, so one round is enough.
const networkDelay = 2 * time.Millisecond

// extraRounds are added for 64 callers without a delay, where the closest libraries differ by about as
// much as one library's turns do.
const extraRounds = 4

func (b *bench) latency(ctx context.Context) string {
	contenders := contendersNamed(
		bareGoRedis, bareGoRedisAgain, redlatchGoRedis, redsyncGoRedis, redislockGoRedis, rueidislockName)
	one := load{addrs: b.oneNode(), processes: 1, callers: 1}
	loopback := b.measureFree(ctx, contenders, b.rounds, one)
	delayed := b.measureFree(ctx, contenders, 1, one.delayed(networkDelay))
	many := b.measureFree(ctx, contenders, b.rounds, load{addrs: b.oneNode(), processes: 16, callers: 1})
	b.keepMedians("one caller", loopback)
	b.keepMedians("one caller, 2 ms", delayed)

	return comparisonTable(contenders, bareGoRedis,
		column{"Loopback, p50 µs", loopback, medianLatency},
		column{"Loopback, p99 µs", loopback, tailLatency},
		column{"2 ms, p50 µs", delayed, medianLatency},
		column{"Allocations", loopback, allocations},
		column{"16 processes, pairs/s", many, pairsPerSecond})
}

func (b *bench) throughput(ctx context.Context) string {
	return b.compareManyCallers(ctx, mutexContenders, rueidislockName, "")
}

func (b *bench) sharedLocks(ctx context.Context) string {
	return b.compareManyCallers(ctx, sharedContenders, bareSemaphore, "shared")
}

func (b *bench) compareManyCallers(ctx context.Context, contenders []contender, baseline, sharedName string) string {
	many := load{addrs: b.oneNode(), processes: 1, callers: manyCallers, sharedName: sharedName}
	loopback := b.measureFree(ctx, contenders, b.rounds+extraRounds, many)
	delayed := b.measureFree(ctx, contenders, 1, many.delayed(networkDelay))
	b.keepMedians("64 callers", loopback)

	return comparisonTable(contenders, baseline,
		column{"Loopback, pairs/s", loopback, pairsPerSecond},
		column{"Client CPU, µs per pair", loopback, clientTime},
		column{"Server CPU, µs per pair", loopback, serverTime},
		column{"2 ms, pairs/s", delayed, pairsPerSecond})
}

func (b *bench) fiveNodes(ctx context.Context) string {
	contenders := contendersNamed(redlatchGoRedis, redsyncGoRedis, redsyncRedigo)
	nodes := b.servers.Addrs()
	one := b.measureFree(ctx, contenders, b.rounds, load{addrs: nodes, processes: 1, callers: 1})
	many := b.measureFree(ctx, contenders, b.rounds+extraRounds, load{addrs: nodes, processes: 1, callers: manyCallers})

	return comparisonTable(contenders, redsyncGoRedis,
		column{"One caller, p50 µs", one, medianLatency},
		column{"64 callers, pairs/s", many, pairsPerSecond},
		column{"Client CPU, µs per pair", many, clientTime},
		column{"CPU of all servers, µs per pair", many, serverTime})
}

func (b *bench) persistence(ctx context.Context) string {
	contenders := contendersNamed(redlatchGoRedis, redsyncGoRedis, redislockGoRedis, rueidislockName)
	measure := func(callers int) results {
		return b.measureFree(ctx, contenders, b.rounds, load{addrs: b.durable.Addrs(), processes: 1, callers: callers})
	}
	return comparisonTable(contenders, "",
		column{"One caller, p50 µs", measure(1), medianLatency},
		column{"64 callers, pairs/s", measure(manyCallers), pairsPerSecond})
}

// A load is a number of callers that lock and release in a loop.
type load struct {
	addrs      []string
	processes  int
	callers    int           // in each process
	delay      time.Duration // added to each round trip to the first address
	sharedName string        // if empty, each caller has a lock of its own
}

func (l load) delayed(delay time.Duration) load {
	l.delay = delay
	return l
}

// runLoad runs j in each of the load's processes, and each of the others in one more. It returns their reports.
func runLoad[Report any](ctx context.Context, l load, j job, others ...job) ([]Report, error) {
	if l.delay > 0 {
		p, err := proxy.Start(l.addrs[0])
		if err != nil {
			return nil, err
		}
		defer p.Close()
		p.Delay(l.delay)
		l.addrs = append([]string{p.Addr()}, l.addrs[1:]...)
	}

	jobs := append(slices.Repeat([]job{j}, l.processes), others...)
	for i := range jobs {
		jobs[i].Addrs, jobs[i].Callers, jobs[i].Name = l.addrs, l.callers, l.sharedName
		jobs[i].Process = i
	}
	return runWorkers[Report](ctx, jobs...)
}

func (b *bench) measureFree(ctx context.Context, contenders []contender, rounds int, l load) results {
	return b.inTurns(ctx, contenders, rounds, func(ctx context.Context, c contender) (sample, error) {
		j := job{Task: "free", Contender: c.name, Duration: b.turn}
		samples, err := runLoad[sample](ctx, l, j)
		if err != nil {
			return nil, err
		}
		total := samples[0] // the other metrics are reported only for single processes
		for _, s := range samples[1:] {
			total[pairsPerSecond] += s[pairsPerSecond]
		}
		return total, nil
	})
}

// warmUpPairs is enough for each caller to open connections and load scripts.
const warmUpPairs = 3

// lockFreeNames is the task in which each caller locks and releases j.Name, or else its own name, for j.Duration.
func lockFreeNames(ctx context.Context, j job, lock lockFunc) error {
	callers := make([]freeCaller, j.Callers)
	err := concurrently(j.Callers, func(i int) error {
		callers[i] = freeCaller{lock: lock, name: cmp.Or(j.Name, rand.Text()[:10])}
		return callers[i].run(ctx, warmUpPairs, 0)
	})
	if err := errors.Join(err, waitForStart()); err != nil {
		return err
	}

	before, err := readUsage(ctx, j.Addrs)
	if err != nil {
		return err
	}
	if err := concurrently(j.Callers, func(i int) error { return callers[i].run(ctx, 1, j.Duration) }); err != nil {
		return err
	}
	after, err := readUsage(ctx, j.Addrs)
	if err != nil {
		return err
	}

	var latencies []time.Duration
	var rate float64
	for _, c := range callers {
		latencies = append(latencies, c.latencies...)
		rate += float64(len(c.latencies)) / c.elapsed.Seconds()
	}
	pairs := float64(len(latencies))
	return report(sample{
		pairsPerSecond: rate,
		medianLatency:  microseconds(quantile(latencies, 0.5)),
		tailLatency:    microseconds(quantile(latencies, 0.99)),
		allocations:    float64(after.allocations-before.allocations) / pairs,
		clientTime:     microseconds(after.client-before.client) / pairs,
		serverTime:     microseconds(after.servers-before.servers) / pairs,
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
