package main

import (
	"context"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// This file measures how long requests wait for one lock, if they arrive whether or not earlier ones have been served.

// A schedule describes Poisson arrivals, each at a random process. Its seed determines them all.
type schedule struct {
	Seed                           uint64
	Requests, PerSecond, Processes int
}

// arrivals returns the times at which requests arrive at one of the processes.
func (s schedule) arrivals(process int) (times []time.Duration) {
	random := rand.New(rand.NewPCG(s.Seed, 0))
	var at time.Duration
	for range s.Requests {
		at += time.Duration(random.ExpFloat64() * float64(time.Second) / float64(s.PerSecond))
		if random.IntN(s.Processes) == process {
			times = append(times, at)
		}
	}
	return times
}

func (b *bench) waiting(ctx context.Context) string {
	contenders := slices.Concat(contendersNamed(libraries...), redlatchVariants)

	var columns []column
	for _, perSecond := range []int{20, 50} {
		experiment, all := fmt.Sprint(perSecond, " requests/s"), make(results)
		for seed := 1; seed <= b.rounds; seed++ {
			s := schedule{Seed: uint64(seed), Requests: 1000, PerSecond: perSecond, Processes: 8}
			for name, samples := range b.measureWaits(ctx, contenders, s) {
				all[name] = append(all[name], samples...)
			}
		}
		b.keepMedians(experiment, all)
		columns = append(columns, column{experiment + ": p50, ms", all, medianWait}, column{"p99, ms", all, tailWait})
	}
	return comparisonTable(contenders, "", columns...)
}

const requestHold = 10 * time.Millisecond

func (b *bench) measureWaits(ctx context.Context, contenders []contender, s schedule) results {
	return b.inTurns(ctx, contenders, 1, func(ctx context.Context, c contender) (sample, error) {
		l := load{addrs: b.oneNode(), processes: s.Processes, delay: networkDelay, sharedName: cryptorand.Text()}
		reports, err := runLoad[served](ctx, l, job{Task: "serve", Contender: c.name, Hold: requestHold, Schedule: s})
		if err != nil {
			return nil, err
		}

		var waits []time.Duration
		var holdsByProcess [][]hold
		for _, r := range reports {
			waits = append(waits, r.Waits...)
			holdsByProcess = append(holdsByProcess, r.Holds)
		}
		if len(waits) != s.Requests {
			return nil, fmt.Errorf("%d of %d requests were served", len(waits), s.Requests)
		}
		if _, err := mergeHolds(holdsByProcess); err != nil {
			return nil, err
		}
		return sample{medianWait: milliseconds(quantile(waits, 0.5)), tailWait: milliseconds(quantile(waits, 0.99))}, nil
	})
}

// served has the wait and the hold of each of a process's requests.
type served struct {
	Waits []time.Duration
	Holds []hold
}

// serveRequests is the task in which each request takes the lock once, on its own goroutine. A wait counts from
// the scheduled arrival, so that a process which falls behind cannot hide that.
func serveRequests(ctx context.Context, j job, lock lockFunc) error {
	if err := errors.Join(lockAndRelease(ctx, lock, cryptorand.Text()), waitForStart()); err != nil {
		return err
	}

	start, arrivals := time.Now(), j.Schedule.arrivals(j.Process)
	result := served{make([]time.Duration, len(arrivals)), make([]hold, len(arrivals))}
	err := concurrently(len(arrivals), func(i int) error {
		arrival := start.Add(arrivals[i])
		time.Sleep(time.Until(arrival))
		held, err := lock(ctx, j.Name)
		if err != nil {
			return err
		}
		result.Waits[i] = time.Since(arrival)

		result.Holds[i].Start = now()
		time.Sleep(j.Hold)
		result.Holds[i].End = now()
		return held.Release(ctx)
	})
	if err != nil {
		return err
	}
	return report(result)
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1e3 }
