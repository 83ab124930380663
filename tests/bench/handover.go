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

// A contention is a number of callers that each hold one lock, pause, and wait for it again.
type contention struct {
	processes, callers int
	hold, pause        time.Duration
	delay              time.Duration // added to each round trip
}

// onLoopback returns processes that hold the lock for longer than they pause, so another is waiting at each release.
func onLoopback(processes int) contention {
	return contention{processes: processes, callers: 1, hold: 5 * time.Millisecond, pause: 3 * time.Millisecond}
}

// waitingContenders are the libraries that can wait for a lock. The Redis client makes little difference here,
// unless its adapter cannot subscribe.
var waitingContenders = slices.Concat(contendersNamed(libraries...), contendersNamed(redlatchTwoMethods))

func (b *bench) handOver(ctx context.Context) string {
	remote := contention{processes: 8, callers: 1, hold: time.Millisecond, delay: networkDelay}
	delayed := b.measureHandOvers(ctx, b.rounds, remote)
	two, fifty := b.measureHandOvers(ctx, b.rounds, onLoopback(2)), b.measureHandOvers(ctx, b.rounds, onLoopback(50))
	local := b.measureHandOvers(ctx, 1, contention{processes: 1, callers: 1000})

	return comparisonTable(waitingContenders, "",
		column{"8 processes, 2 ms: hand-overs/s", delayed, handOversPerSecond},
		column{"The same: fewest grants to one", delayed, fewestGrants},
		column{"2 processes: p50 gap, µs", two, medianGap},
		column{"50 processes: p50 gap, µs", fifty, medianGap},
		column{"1,000 goroutines: hand-overs/s", local, handOversPerSecond})
}

func (b *bench) measureHandOvers(ctx context.Context, rounds int, shape contention) results {
	duration := 3 * b.turn // long enough for a waiter that polls to try many times
	return b.inTurns(ctx, waitingContenders, rounds, func(ctx context.Context, c contender) (sample, error) {
		l := load{
			addrs: b.oneNode(), processes: shape.processes, callers: shape.callers,
			delay: shape.delay, sharedName: rand.Text(),
		}
		j := job{Task: "contend", Contender: c.name, Duration: duration, Hold: shape.hold, Pause: shape.pause}
		holdsByProcess, err := runLoad[[]hold](ctx, l, j)
		if err != nil {
			return nil, err
		}
		holds, err := mergeHolds(holdsByProcess)
		if err != nil {
			return nil, err
		}

		var gaps []time.Duration
		for i := 1; i < len(holds); i++ {
			gaps = append(gaps, holds[i].Start-holds[i-1].End)
		}
		if len(gaps) == 0 {
			return nil, errors.New("the lock was never handed over")
		}
		fewest := slices.MinFunc(holdsByProcess, func(a, b []hold) int { return len(a) - len(b) })
		return sample{
			handOversPerSecond: float64(len(gaps)) / duration.Seconds(),
			medianGap:          microseconds(quantile(gaps, 0.5)),
			fewestGrants:       float64(len(fewest)),
		}, nil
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
