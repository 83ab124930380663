package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// Growth is what a pair costs where so many names have been locked a moment ago.
type Growth struct {
	Names  int
	P50    time.Duration
	Server time.Duration // processor time of Redis
	Bytes  float64       // of the server's memory, for a name
}

// MeasureGrowth locks and unlocks so many names once, and then some of them at random.
func MeasureGrowth(ctx context.Context, s *Servers, c Contender, count, pairs int) (_ Growth, err error) {
	g := Growth{Names: count}
	client, err := c.Dial(s.Addrs(1), nil)
	if err != nil {
		return g, fmt.Errorf("%v: %w", c, err)
	}
	defer func() { err = errors.Join(err, client.Close()) }()
	k, ok := client.(keeper)
	if !ok {
		return g, fmt.Errorf("bench: %v does not keep leases", c)
	}
	pair := func(i int) error {
		release, err := k.keep(ctx, "growth:"+strconv.Itoa(i))
		if err != nil {
			return err
		}
		return release(ctx)
	}
	before, err := s.memory(ctx)
	if err == nil {
		err = each(count, pair)
	}
	after, err2 := s.memory(ctx)
	if err := errors.Join(err, err2); err != nil {
		return g, fmt.Errorf("%v: %w", c, err)
	}
	g.Bytes = float64(after-before) / float64(count)

	cpu, err := s.cpu(ctx, 1)
	times := make([]time.Duration, pairs)
	for i := range times {
		began := time.Now()
		err = errors.Join(err, pair(rand.IntN(count)))
		times[i] = time.Since(began)
	}
	spent, err2 := s.cpu(ctx, 1)
	g.P50, g.Server = Quantile(times, 0.5), (spent-cpu)/time.Duration(pairs)
	return g, errors.Join(err, err2)
}

// memory returns what the first server uses for its data, in bytes.
func (s *Servers) memory(ctx context.Context) (int64, error) {
	info, err := s.admins[0].Info(ctx, "memory").Result()
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(info, "\nused_memory:")
	number, _, _ := strings.Cut(rest, "\r")
	return strconv.ParseInt(number, 10, 64)
}
