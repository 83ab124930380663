package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"
)

// This file measures one lock that many callers want.

// Each process holds the lock for longer than it pauses, so another is always waiting at a release.
const (
	holdTime  = 5 * time.Millisecond
	pauseTime = 3 * time.Millisecond
)

// waitingContenders are the libraries that can wait for a lock. The Redis client makes little difference here.
var waitingContenders = contendersNamed(
	redlatchGoRedis, fencingGoRedis, redsyncGoRedis, redislockGoRedis, rueidislockName)

func (b *bench) handOver(ctx context.Context) string {
	two, eight, fifty := b.measureGaps(ctx, 2), b.measureGaps(ctx, 8), b.measureGaps(ctx, 50)
	b.keepMedians("8 processes, one lock", eight)

	return comparisonTable(waitingContenders, "",
		column{"2 processes, p50 µs", two, medianGap},
		column{"8 processes, p50 µs", eight, medianGap},
		column{"50 processes, p50 µs", fifty, medianGap},
		column{"8 processes, fewest grants to one", eight, fewestGrants},
		column{"1,000 goroutines, hand-overs/s", b.measureLocalHandOvers(ctx), handOversPerSecond})
}

func (b *bench) measureGaps(ctx context.Context, processes int) results {
	warmUp := b.turn / 2
	return b.inTurns(ctx, waitingContenders, b.rounds, func(ctx context.Context, c contender) (sample, error) {
		j := job{
			Task: "contend", Contender: c.name, Addrs: b.oneNode(), Name: rand.Text(),
			Callers: 1, Duration: warmUp + b.turn, Hold: holdTime, Pause: pauseTime,
		}
		holdsByProcess, err := runWorkers[[]hold](ctx, slices.Repeat([]job{j}, processes)...)
		if err != nil {
			return nil, err
		}
		holds, err := mergeHolds(holdsByProcess)
		if err != nil {
			return nil, err
		}

		var gaps []time.Duration
		for i := 1; i < len(holds); i++ {
			if holds[i].Start > holds[0].Start+warmUp {
				gaps = append(gaps, holds[i].Start-holds[i-1].End)
			}
		}
		if len(gaps) == 0 {
			return nil, errors.New("the lock was never handed over after the warm-up")
		}
		fewest := slices.MinFunc(holdsByProcess, func(a, b []hold) int { return len(a) - len(b) })
		return sample{medianGap: microseconds(quantile(gaps, 0.5)), fewestGrants: float64(len(fewest))}, nil
	})
}

func (b *bench) measureLocalHandOvers(ctx context.Context) results {
	return b.inTurns(ctx, waitingContenders, 1, func(ctx context.Context, c contender) (sample, error) {
		holdsByProcess, err := runWorkers[[]hold](ctx, job{
			Task: "contend", Contender: c.name, Addrs: b.oneNode(), Name: rand.Text(),
			Callers: 1000, Duration: b.turn,
		})
		if err != nil {
			return nil, err
		}
		holds, err := mergeHolds(holdsByProcess)
		return sample{handOversPerSecond: float64(len(holds)) / b.turn.Seconds()}, err
	})
}

// A hold is an interval in which a caller had the lock.
type hold struct{ Start, End timestamp }

// A timestamp is the time since the Unix epoch. Unlike monotonic time, processes can compare it.
type timestamp = time.Duration

func now() timestamp { return timestamp(time.Now().UnixNano()) }

var errOverlap = errors.New("two callers held the lock at the same time")

// mergeHolds puts the holds of all processes in order, and checks that they do not overlap.
func mergeHolds(holdsByProcess [][]hold) ([]hold, error) {
	holds := slices.Concat(holdsByProcess...)
	slices.SortFunc(holds, func(a, b hold) int {
		return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.End, b.End))
	})
	for i := 1; i < len(holds); i++ {
		if holds[i].Start < holds[i-1].End {
			return nil, errOverlap
		}
	}
	return holds, nil
}

// contend is the task in which each caller repeatedly waits for the lock, holds it and pauses.
func contend(ctx context.Context, j job, lock lockFunc) error {
	if err := errors.Join(lockAndRelease(ctx, lock, rand.Text()), waitForStart()); err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	time.AfterFunc(j.Duration, stop)

	holds := make([][]hold, j.Callers)
	err := concurrently(j.Callers, func(i int) error {
		for running.Err() == nil {
			held, err := lock(running, j.Name)
			if err != nil && running.Err() != nil {
				break
			}
			if err != nil {
				return err
			}

			start := now()
			time.Sleep(j.Hold)
			end := now()

			// rueidislock releases a lock when the context ends, so the last hold may have been cut short.
			if running.Err() == nil {
				holds[i] = append(holds[i], hold{start, end})
			}
			if err := held.Release(ctx); err != nil {
				return err
			}
			time.Sleep(j.Pause)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return report(slices.Concat(holds...))
}
