package main

import (
	"cmp"
	"context"
	cryptorand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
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

// A batchLoad is one process that takes a lock in a loop, beside another that has short requests for it.
type batchLoad struct {
	contender   string // of the batch job, if that differs from the requests'
	hold, pause time.Duration

	requests, perSecond int
	maxWait             time.Duration
}

const requestMaxWait = 3 * time.Second

var mutexBatch = batchLoad{hold: 500 * time.Millisecond, requests: 400, perSecond: 20, maxWait: requestMaxWait}

func (b *bench) besideBatchJobs(ctx context.Context) string {
	mutexes := slices.Concat(contendersNamed(libraries...), contendersNamed(redlatchFixedTTL))
	batch := mutexBatch
	columns := b.batchColumns(ctx, "No pause", mutexes, batch)
	batch.pause = batch.hold
	columns = append(columns, b.batchColumns(ctx, "With a pause", mutexes, batch)...)

	readers := contendersNamed(redlatchReadLock)
	importer := batchLoad{
		contender: writeLock.name, hold: time.Second, requests: 2000, perSecond: 200, maxWait: requestMaxWait,
	}
	return comparisonTable(mutexes, "", columns...) + "\n" +
		comparisonTable(readers, "", b.batchColumns(ctx, "Import", readers, importer)...)
}

// besideYieldingJob leaves out the other libraries, which have no queue that a job could yield to.
func (b *bench) besideYieldingJob(ctx context.Context) string {
	mutexes := contendersNamed(redlatchGoRedis, redlatchFixedTTL)
	batch := mutexBatch
	batch.contender = yieldingJob.name
	return comparisonTable(mutexes, "", b.batchColumns(ctx, "The job yields", mutexes, batch)...)
}

func (b *bench) batchColumns(ctx context.Context, title string, contenders []contender, batch batchLoad) []column {
	r := b.measureBesideBatch(ctx, contenders, batch)
	return []column{
		{fmt.Sprintf("%s: failed of %s", title, withCommas(float64(batch.requests))), r, failedRequests},
		{"p50, ms", r, medianWait},
		{"Job's grants", r, batchGrants},
	}
}

func (b *bench) measureBesideBatch(ctx context.Context, contenders []contender, batch batchLoad) results {
	s := schedule{Seed: 1, Requests: batch.requests, PerSecond: batch.perSecond, Processes: 1}
	lastDeadline := slices.Max(s.arrivals(0)) + batch.maxWait

	return b.inTurns(ctx, contenders, b.rounds, func(ctx context.Context, c contender) (sample, error) {
		l := load{addrs: b.oneNode(), processes: 1, callers: 1, delay: networkDelay, sharedName: cryptorand.Text()}
		requestsJob := job{Task: "serve", Contender: c.name, Hold: requestHold, Schedule: s, MaxWait: batch.maxWait}
		batchJob := job{
			Task: "contend", Contender: cmp.Or(batch.contender, c.name),
			Hold: batch.hold, Pause: batch.pause, Duration: lastDeadline,
		}
		reports, err := runLoad[json.RawMessage](ctx, l, requestsJob, batchJob)
		if err != nil {
			return nil, err
		}

		var requests served
		var batchHolds []hold
		if err := errors.Join(json.Unmarshal(reports[0], &requests), json.Unmarshal(reports[1], &batchHolds)); err != nil {
			return nil, err
		}
		for _, h := range requests.Holds { // one at a time, because readers may overlap each other
			if _, err := mergeHolds([][]hold{batchHolds, {h}}); err != nil {
				return nil, err
			}
		}
		return sample{
			failedRequests: float64(s.Requests - len(requests.Waits)),
			medianWait:     milliseconds(quantile(requests.Waits, 0.5)),
			batchGrants:    float64(len(batchHolds)),
		}, nil
	})
}

// served has the wait and the hold of each of a process's requests that got the lock.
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
	var mu sync.Mutex
	var result served
	err := concurrently(len(arrivals), func(i int) error {
		arrival := start.Add(arrivals[i])
		time.Sleep(time.Until(arrival))

		// A deadline would also end the hold, because rueidislock releases a lock when the context ends.
		waiting, giveUp := context.WithCancel(ctx)
		defer giveUp()
		limit := time.AfterFunc(cmp.Or(j.MaxWait, maxTurnOverhead), giveUp)
		held, err := lock(waiting, j.Name)
		switch gaveUp := !limit.Stop(); {
		case gaveUp && err == nil:
			return held.Release(ctx)
		case gaveUp:
			return nil
		case err != nil:
			return err
		}
		wait := time.Since(arrival)

		holdStart := now()
		time.Sleep(j.Hold)
		mu.Lock()
		result.Waits, result.Holds = append(result.Waits, wait), append(result.Holds, hold{holdStart, now()})
		mu.Unlock()
		return held.Release(ctx)
	})
	if err != nil {
		return err
	}
	return report(result)
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1e3 }
