//go:build unix

package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/testkit/proxy"
)

// A fault breaks something for a random time.
type fault struct {
	name        string
	maxDuration time.Duration
	begin, end  func() error // end may be nil
	servers     []*server    // which no other fault may touch meanwhile, in the order of the deployment
}

// errNoEffect is returned by a fault's begin if there was nothing to break.
var errNoEffect = errors.New("the fault had no effect")

// A schedule causes one of its faults after another. All schedules of a round run concurrently.
type schedule struct {
	meanPause time.Duration
	faults    []fault
}

// run causes faults until ctx ends, and reports each to count. It always ends a fault that it has begun.
func (s schedule) run(ctx context.Context, rng *rand.Rand, count func(name string)) error {
	upTo := func(d time.Duration) time.Duration { return time.Duration(rng.Int64N(int64(d) + 1)) }
	for backoff.Sleep(ctx, upTo(2*s.meanPause)) {
		f := s.faults[rng.IntN(len(s.faults))]
		switch err := f.inject(ctx, upTo(f.maxDuration)); {
		case err == nil:
			count(f.name)
		case !errors.Is(err, errNoEffect):
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	return nil
}

func (f fault) inject(ctx context.Context, duration time.Duration) error {
	for _, s := range f.servers {
		s.inUse.Lock()
		defer s.inUse.Unlock()
	}
	if ctx.Err() != nil {
		return errNoEffect
	}

	if err := f.begin(); err != nil || f.end == nil {
		return err
	}
	backoff.Sleep(ctx, duration)
	return f.end()
}

// retry calls f until it succeeds, for long enough to outlast a busy machine.
func retry(f func() error) error {
	err := f()
	for deadline := time.Now().Add(time.Minute); err != nil && time.Now().Before(deadline); err = f() {
		time.Sleep(50 * time.Millisecond)
	}
	return err
}

// infallible turns steps into the begin or end of a fault.
func infallible(steps ...func()) func() error {
	return func() error {
		for _, step := range steps {
			step()
		}
		return nil
	}
}

func (r *round) processFaults(p *process) schedule {
	kill := func() {
		if err := p.kill(); err != nil {
			r.t.Error(err)
		}
	}
	stop, resume := func() { p.signal(syscall.SIGSTOP) }, func() { p.signal(syscall.SIGCONT) }

	return schedule{8 * time.Second, []fault{
		{name: "process killed", maxDuration: expiry / 4, begin: infallible(kill), end: p.start},
		{name: "process stopped", maxDuration: 3 * expiry, begin: infallible(stop), end: infallible(resume)},
	}}
}

// linkFaults are the faults between one process and one server.
func linkFaults(link *proxy.Proxy) schedule {
	lasting := func(name string, begin func(), end ...func()) fault {
		end = append(end, link.Heal)
		return fault{name: name, maxDuration: 3 * expiry / 2, begin: infallible(begin), end: infallible(end...)}
	}
	cut := func() { link.Cut() }

	cutOnce := func() error {
		if link.Cut() == 0 {
			return errNoEffect
		}
		return nil
	}
	dropReply := func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		before := link.Stats().Dropped
		link.DropReply()
		if link.Await(ctx, func(s proxy.Stats) bool { return s.Dropped > before }) != nil {
			return errNoEffect
		}
		return nil
	}

	return schedule{8 * time.Second, []fault{
		{name: "connections cut", begin: cutOnce},
		{name: "reply dropped", begin: dropReply},
		lasting("connections refused", func() { link.Refuse(); link.Cut() }),
		lasting("connections forgotten", func() { link.Forget() }, cut),
		lasting("link stalled", func() { link.Stall(proxy.Both) }),
		lasting("link stalled and cut", func() { link.Stall(proxy.Both) }, cut),
		lasting("requests stalled", func() { link.Stall(proxy.Requests) }),
		lasting("replies stalled", func() { link.Stall(proxy.Replies) }),
		lasting("replies delayed", func() { link.Delay(60 * time.Millisecond) }),
		lasting("requests repeated", func() { link.Duplicate(true) }),
	}}
}

// partitionFaults cut one process off from so many servers that it loses its leases, while the others go on.
func partitionFaults(links []*proxy.Proxy) schedule {
	partition := func(name string, links []*proxy.Proxy) fault {
		var stall, resume []func()
		for _, link := range links {
			stall, resume = append(stall, func() { link.Stall(proxy.Both) }), append(resume, link.Resume)
		}
		return fault{name: name, maxDuration: 2 * expiry, begin: infallible(stall...), end: infallible(resume...)}
	}
	return schedule{15 * time.Second, []fault{
		partition("partition from a majority", links[:len(links)/2+1]),
		partition("partition from all", links),
	}}
}

// concurrently calls f for each item, and returns all the errors.
func concurrently[T any](items []T, f func(T) error) error {
	errs := make([]error, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		wg.Go(func() { errs[i] = f(item) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
