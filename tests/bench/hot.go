package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Hot is what many goroutines of one process make of one lock that all of them want again at
// once, and do nothing with.
type Hot struct {
	Contender  Contender
	Goroutines int
	PerSecond  float64       // hand-overs, alone
	Commands   float64       // sent for one of them
	Turns      int           // that another process had, which wants the lock all the time, too
	Longest    time.Duration // that it waited for one
}

// MeasureHot lets the goroutines have the lock alone, and then beside another process.
func MeasureHot(ctx context.Context, s *Servers, c Contender, goroutines int, during time.Duration) (_ Hot, err error) {
	h := Hot{Contender: c, Goroutines: goroutines}
	var count Counter
	client, err := c.Dial(s.Addrs(1), &count)
	if err != nil {
		return h, fmt.Errorf("%v: %w", c, err)
	}
	other, err2 := c.Dial(s.Addrs(1), nil)
	if err2 != nil {
		return h, errors.Join(fmt.Errorf("%v: %w", c, err2), client.Close())
	}
	defer func() { err = errors.Join(err, client.Close(), other.Close()) }()

	var grants, inside atomic.Int64
	var overlap atomic.Bool
	work := func() {
		if inside.Add(1) > 1 {
			overlap.Store(true)
		}
		grants.Add(1)
		inside.Add(-1)
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	errs := make([]error, goroutines)
	for i := range errs {
		wg.Go(func() {
			for running.Err() == nil && errs[i] == nil {
				if errs[i] = client.Hold(running, "hot", work); running.Err() != nil {
					errs[i] = nil
				}
			}
		})
	}
	sleep(ctx, during/4)
	had, sent, began := grants.Load(), count.Commands(), time.Now()
	sleep(ctx, during)
	had, sent = grants.Load()-had, count.Commands()-sent
	h.PerSecond, h.Commands = float64(had)/time.Since(began).Seconds(), float64(sent)/float64(max(had, 1))

	for began = time.Now(); time.Since(began) < during && err == nil; h.Turns++ {
		asked := time.Now()
		err = other.Hold(ctx, "hot", work)
		h.Longest = max(h.Longest, time.Since(asked))
	}
	stop()
	wg.Wait()
	if overlap.Load() {
		err = errors.Join(err, errors.New("bench: overlap: two held the hot lock"))
	}
	if err := errors.Join(append(errs, err, ctx.Err())...); err != nil {
		return h, fmt.Errorf("%v: %w", c, err)
	}
	return h, nil
}
