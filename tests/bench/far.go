package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlatch/redlatch/internal/proxy"
)

// Far is what a pair takes where the way to the server is longer than on loopback.
type Far struct {
	Contender Contender
	Added     time.Duration // to each round trip
	P50       time.Duration
}

// MeasureFar times pairs of each contender in turn, through a proxy that delays each reply.
func MeasureFar(ctx context.Context, s *Servers, cs []Contender, added time.Duration, rounds int) (_ []Far, err error) {
	p, err := proxy.Start(s.Addrs(1)[0])
	if err != nil {
		return nil, err
	}
	defer p.Close()
	clients, times := make([]Client, len(cs)), make([][]time.Duration, len(cs))
	defer func() {
		for _, c := range clients {
			if c != nil {
				err = errors.Join(err, c.Close())
			}
		}
	}()
	for i, c := range cs {
		if clients[i], err = c.Dial([]string{p.Addr()}, nil); err != nil {
			return nil, fmt.Errorf("%v: %w", c, err)
		}
		if err := pairs(ctx, clients[i], names(c.String()), 10); err != nil {
			return nil, fmt.Errorf("%v: %w", c, err)
		}
	}
	p.Delay(added)
	for round := range rounds {
		for turn := range cs {
			i := (round + turn) % len(cs)
			began := time.Now()
			if err := clients[i].Hold(ctx, fmt.Sprintf("far:%v:%d", cs[i], round%64), nil); err != nil {
				return nil, fmt.Errorf("%v: %w", cs[i], err)
			}
			times[i] = append(times[i], time.Since(began))
		}
	}
	results := make([]Far, len(cs))
	for i, c := range cs {
		results[i] = Far{c, added, Quantile(times[i], 0.5)}
	}
	return results, nil
}
