package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Throughput is how many pairs of lock and unlock one client does where goroutines use
// it side by side on names of their own.
type Throughput struct {
	Contender Contender
	PerSecond float64
	Client    time.Duration // processor time of this process, for a pair
	Server    time.Duration // of Redis
}

// MeasureThroughput runs each contender for two stretches, in rotating order.
func MeasureThroughput(ctx context.Context, s *Servers, cs []Contender, goroutines int, stretch time.Duration) (_ []Throughput, err error) {
	const stretches = 2
	clients := make([]Client, len(cs))
	defer func() {
		for _, c := range clients {
			if c != nil {
				err = errors.Join(err, c.Close())
			}
		}
	}()
	for i, c := range cs {
		if clients[i], err = c.Dial(s.Addrs(1), nil); err != nil {
			return nil, fmt.Errorf("%v: %w", c, err)
		}
		if _, err := crowd(ctx, clients[i], goroutines, stretch/10); err != nil {
			return nil, fmt.Errorf("%v: %w", c, err)
		}
	}
	results := make([]Throughput, len(cs))
	for round := range stretches {
		for turn := range cs {
			i := (round + turn) % len(cs)
			server, err := s.cpu(ctx, 1)
			if err != nil {
				return nil, err
			}
			own := ownCPU()
			rate, err := crowd(ctx, clients[i], goroutines, stretch)
			own = ownCPU() - own
			after, err2 := s.cpu(ctx, 1)
			if err := errors.Join(err, err2); err != nil {
				return nil, fmt.Errorf("%v: %w", cs[i], err)
			}
			pairs := rate * stretch.Seconds() * stretches
			t := &results[i]
			t.Contender = cs[i]
			t.PerSecond += rate / stretches
			t.Client += time.Duration(float64(own) / pairs)
			t.Server += time.Duration(float64(after-server) / pairs)
		}
	}
	return results, nil
}

// fleet makes several clients of a contender look like one, each of which serves names of its own.
func (c Contender) fleet(size int) func([]string, *Counter) (Client, error) {
	return func(addrs []string, count *Counter) (Client, error) {
		f := make(fleet, size)
		for i := range f {
			var err error
			if f[i], err = c.Dial(addrs, count); err != nil {
				return nil, errors.Join(err, f[:i].Close())
			}
		}
		return f, nil
	}
}

type fleet []Client

func (f fleet) Hold(ctx context.Context, name string, fn func()) error {
	_, number, _ := strings.Cut(name, ":")
	i, _ := strconv.Atoi(number)
	return f[i%len(f)].Hold(ctx, name, fn)
}

func (f fleet) Close() error {
	var errs []error
	for _, c := range f {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// crowd lets goroutines lock and unlock for a while and returns the pairs a second.
func crowd(ctx context.Context, c Client, goroutines int, stretch time.Duration) (float64, error) {
	var wg sync.WaitGroup
	var done atomic.Int64
	errs := make([]error, goroutines)
	began := time.Now()
	for g := range goroutines {
		wg.Go(func() {
			name := fmt.Sprintf("throughput:%d", g)
			for errs[g] == nil && time.Since(began) < stretch {
				if errs[g] = c.Hold(ctx, name, nil); errs[g] == nil {
					done.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return float64(done.Load()) / time.Since(began).Seconds(), errors.Join(errs...)
}
