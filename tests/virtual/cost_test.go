package virtual_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/keys"
	"github.com/redlatch/redlatch/tests/sim"
)

// Many clients hold a mutex for a time, come back 10 ms later, and so on. A hand-over costs the same however many
// clients wait, and each has its share. During long holds, waiters ask by themselves now and then.
func TestBoundHandOverCosts(t *testing.T) {
	for _, c := range []struct {
		nodes, clients int
		hold           time.Duration
		most           float64 // scripts for a hand-over
	}{
		{1, 8, time.Millisecond, 4}, {1, 50, time.Millisecond, 4}, {1, 50, 100 * time.Millisecond, 8},
		{3, 8, time.Millisecond, 13}, {3, 50, time.Millisecond, 13},
	} {
		t.Run(fmt.Sprintf("%d nodes, %d clients, %v", c.nodes, c.clients, c.hold), func(t *testing.T) {
			seeds(t, 1, sim.Config{Nodes: c.nodes}, func(w *world) {
				var locks []taking
				for range c.clients {
					lock := w.new().mutex()
					locks = append(locks, func(ctx context.Context) (*redlatch.Lease, error) {
						time.Sleep(near)
						return lock.Lock(ctx)
					})
				}
				during := time.Duration(20*c.clients) * (c.hold + trip)
				w.contend(during/4, c.hold, locks...) // the subscriptions are live
				calls, published := w.stats.Calls.Load(), w.stats.Published.Load()
				r := w.contend(during, c.hold, locks...)
				cost, called := float64(w.stats.Calls.Load()-calls)/float64(r.total()), float64(w.stats.Published.Load()-published)/float64(r.total())
				w.Logf("%.2f scripts and %.2f messages for each of %d hand-overs, %d to %d to a client", cost, called, r.total(), slices.Min(r.grants), slices.Max(r.grants))
				if cost > c.most || called < 0.9 {
					w.Errorf("%.2f scripts and %.2f messages for a hand-over, want %v scripts at most, and contention", cost, called, c.most)
				}
				if r.uneven() > 1.5 {
					w.Errorf("the clients had the lock %d times, want the most at most 1.5 times the least", r.grants)
				}
			})
		})
	}
}

// writes counts what a client writes to a node, and looks at the keys.
type writes struct {
	*sim.Link
	t *testing.T

	mu        sync.Mutex
	alone     int // calls that went by themselves
	batches   int // pipelines
	mixed     int // pipelines with calls for several kinds of locks
	now, peak int // pipelines under way
}

// written returns the writes so far.
func (wr *writes) written() int {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	return wr.alone + wr.batches
}

func (wr *writes) count(what *int) {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	*what++
}

// ofOneLock fails the test unless all keys have the same slot, as the keys of one lock do.
func (wr *writes) ofOneLock(names []string) {
	for _, k := range names {
		if keys.Slot(k) != keys.Slot(names[0]) {
			wr.t.Errorf("one command has the keys %q", names)
			return
		}
	}
}

func (wr *writes) EvalSha(ctx context.Context, sha1 string, keys, args []string) ([]int64, error) {
	wr.count(&wr.alone)
	wr.ofOneLock(keys)
	return wr.Link.EvalSha(ctx, sha1, keys, args)
}

func (wr *writes) Pipeline(ctx context.Context, commands [][]string) ([]any, error) {
	wr.count(&wr.batches)
	kinds := map[string]bool{}
	for _, words := range commands {
		names := words[1:2]
		if words[0] == "EVALSHA" {
			n, _ := strconv.Atoi(words[2])
			names = words[3 : 3+n]
		}
		wr.ofOneLock(names)
		kind, _, _ := strings.Cut(strings.Trim(names[0], "{"), "name-")
		kinds[kind] = true
	}
	if len(kinds) > 1 {
		wr.count(&wr.mixed)
	}
	wr.underWay(1)
	defer wr.underWay(-1)
	return wr.Link.Pipeline(ctx, commands)
}

func (wr *writes) underWay(more int) {
	wr.mu.Lock()
	defer wr.mu.Unlock()
	wr.now += more
	wr.peak = max(wr.peak, wr.now)
}

// writing returns a client next to the only node, with what counts its writes.
func (w *world) writing() (*client, *writes) {
	wr := &writes{t: w.T}
	return w.beside(redlatch.Options{}, func(l *sim.Link) core.Scripter {
		wr.Link = l
		return wr
	}), wr
}

// Two hundred callers of one process want a lock each, at once. Of some others have the lock, and some have a key that is
// none of a lock: each is told what is true of its own.
func TestCallsThatMeetAreOnePipeline(t *testing.T) {
	in(t, 1, func(w *world) {
		const callers = 200
		name := func(i int) string { return fmt.Sprint("name-", i) }
		other := w.new()
		c, wr := w.writing()
		var held []*redlatch.Lease
		for i := 0; i < callers; i += 20 {
			held = append(held, w.take(other.Mutex(name(i)).Lock))
			w.do(w.Nodes[0], "RPUSH", name(i+1), "a list")
		}

		before := wr.written()
		leases, errs := make([]*redlatch.Lease, callers), make([]error, callers)
		all := func(do func(i int)) {
			var wg sync.WaitGroup
			for i := range callers {
				wg.Go(func() { do(i) })
			}
			wg.Wait()
		}
		all(func(i int) { leases[i], errs[i] = c.Mutex(name(i)).TryLock(w.Context()) })
		for i, err := range errs {
			switch i % 20 {
			case 0:
				if !errors.Is(err, redlatch.ErrNotAcquired) {
					w.Errorf("%d: got %v, want %v", i, err, redlatch.ErrNotAcquired)
				}
			case 1:
				if err == nil || !strings.Contains(err.Error(), "WRONGTYPE") {
					w.Errorf("%d: got %v, want the server's WRONGTYPE", i, err)
				}
			default:
				if err != nil || leases[i].Token() == 0 {
					w.Fatalf("%d: got %v, %v, want a lease with a token", i, leases[i], err)
				}
			}
		}
		if n := wr.written() - before; n > callers/4 {
			w.Errorf("%d writes for %d callers, want a quarter at most", n, callers)
		}
		for i := 1; i < callers; i += 20 {
			w.do(w.Nodes[0], "DEL", name(i))
		}
		time.Sleep(2 * time.Second) // what may have been left there is removed

		// They are extended together, too, and a hold that is gone is lost alone.
		before = wr.written()
		time.Sleep(cadence + cadence/2)
		w.do(w.Nodes[0], "DEL", name(2))
		time.Sleep(2 * cadence)
		if n := wr.written() - before; n > callers/2 {
			w.Errorf("%d writes for 3 extensions of %d leases, want a sixth at most", n, callers)
		}
		w.lost(leases[2], "its key was deleted")
		errs[2] = errors.New("lost")

		before = wr.written()
		all(func(i int) {
			if errs[i] == nil {
				if err := leases[i].Release(w.Context()); err != nil {
					w.Errorf("%d: Release: %v", i, err)
				}
			}
		})
		if n := wr.written() - before; n > callers/4 {
			w.Errorf("%d writes to give back %d leases, want a quarter at most", n, callers)
		}
		w.free(held...)
	})
}

// The server is far away, and many callers come one after another. They need few connections, since a client may have no more.
func TestFewWritesToAFarServer(t *testing.T) {
	in(t, 1, func(w *world) {
		wr := &writes{t: w.T}
		c := w.listed(redlatch.Options{}, func(nodes []core.Scripter) []core.Scripter {
			w.Clients[0].HonoursCtx, wr.Link = true, nodes[0].(*sim.Link)
			wr.SetDelay(40*time.Millisecond, 41*time.Millisecond)
			return []core.Scripter{wr}
		})
		w.free(w.take(c.mutex().Lock))
		var wg sync.WaitGroup
		for i := range 200 {
			wg.Go(func() { w.free(w.take(c.Mutex(fmt.Sprint("name-", i)).Lock)) })
			time.Sleep(time.Millisecond)
		}
		wg.Wait()
		if wr.peak < 2 || wr.peak > 8 {
			w.Errorf("%d writes were under way at a time, want 2 to 8", wr.peak)
		}
	})
}

// One process holds locks of all kinds for some expiries, and takes and frees others meanwhile. Their calls go together, and
// each lock keeps its own hold, for its own time.
func TestAllKindsTogether(t *testing.T) {
	in(t, 1, func(w *world) {
		c, wr := w.writing()
		locks := func(i int) []taking {
			name := fmt.Sprint("name-", i)
			permits, err := c.Semaphore("permits-"+name, 2)
			if err != nil {
				w.Fatal(err)
			}
			return []taking{c.Mutex("mutex-" + name).Lock, c.RWMutex("writer-" + name).Lock, c.RWMutex("reader-" + name).RLock, permits.Acquire}
		}
		var leases []*redlatch.Lease
		for i := range 20 {
			for _, lock := range locks(i) {
				leases = append(leases, w.take(lock))
			}
		}
		var wg sync.WaitGroup
		end := time.Now().Add(2 * expiry)
		for i := range 50 {
			wg.Go(func() {
				for time.Now().Before(end) {
					for _, lock := range locks(100 + i) {
						lease, err := lock(w.Context())
						if err != nil {
							w.Errorf("%d: %v", i, err)
							return
						}
						time.Sleep(time.Second)
						w.free(lease)
					}
				}
			})
		}
		wg.Wait()
		for _, l := range leases {
			w.held(l, l.Name()+" was extended beside the others")
		}
		for i := range 20 {
			key := fmt.Sprintf("{writer-name-%d}:rw", i)
			if ttl := w.do(w.Nodes[0], "PTTL", key).(int); ttl <= 0 || ttl > int(expiry.Milliseconds()) {
				w.Errorf("%s ends in %d ms, want less than the expiry", key, ttl)
			}
		}
		if wr.mixed == 0 {
			w.Error("no two kinds went together")
		}
		w.free(leases...)
	})
}

// A hundred goroutines of one process want a lock all the time, and hand it on among themselves. Another process has its turn
// all the same, after 50 ms and a hand-over. Tokens rise, also when the nodes' clocks are set back.
func TestHotLockIsSharedWithOtherProcesses(t *testing.T) {
	each(t, func(w *world) {
		crowd, other := w.new(), w.new()
		end := time.Now().Add(10 * time.Second)
		var wg sync.WaitGroup
		var mu sync.Mutex
		grants, last := 0, int64(0)
		had := func(lease *redlatch.Lease) {
			mu.Lock()
			defer mu.Unlock()
			if lease.Token() <= last {
				w.Errorf("the token %d after %d", lease.Token(), last)
			}
			grants, last = grants+1, lease.Token()
		}
		for range 100 {
			wg.Go(func() {
				for time.Now().Before(end) {
					lease, err := crowd.mutex().Lock(w.Context())
					if err != nil {
						w.Errorf("Lock: %v", err)
						return
					}
					had(lease)
					time.Sleep(time.Millisecond)
					if err := lease.Release(w.Context()); err != nil {
						w.Errorf("Release: %v", err)
					}
				}
			})
		}
		var longest time.Duration
		turns := 0
		for ; time.Now().Before(end); turns++ {
			began := time.Now()
			lease, err := other.mutex().Lock(w.Context())
			if err != nil {
				w.Fatal(err)
			}
			longest = max(longest, time.Since(began))
			had(lease)
			w.free(lease)
			if turns == 80 {
				for _, n := range w.Nodes {
					n.Step(-time.Minute)
				}
			}
		}
		wg.Wait()
		if turns < 100 || longest > 50*time.Millisecond+3*near {
			w.Errorf("the other process had %d turns, and waited for up to %v; want a wait of 50 ms and a few round trips", turns, longest)
		}
		if grants < 2500 {
			w.Errorf("the crowd had the lock %d times in 10 s, want at least 2500: it hands the lock on", grants)
		}
	})
}

// 512 calls of a process ask a node at a time. If the node does not answer, the calls that wait fail with the first ones, and do not
// find out one after the other.
func TestCrowdAsksInTurn(t *testing.T) {
	const room = 512
	for _, cut := range []bool{false, true} {
		in(t, 1, func(w *world) {
			w.untidy = cut
			var mu sync.Mutex
			now, peak := 0, 0
			count := func(n int) {
				mu.Lock()
				defer mu.Unlock()
				now += n
				peak = max(peak, now)
			}
			c := w.client(redlatch.Options{}, func(tp *tap) {
				tp.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
					if verb == "acquire" {
						count(1)
						defer count(-1)
					}
					return pass()
				}
			})
			c.HonoursCtx = true // so no call outlasts its window
			c.cut(cut)
			began := time.Now()
			var wg sync.WaitGroup
			for i := range 3 * room {
				wg.Go(func() {
					lease, err := c.Mutex(fmt.Sprint(i)).Lock(w.Context())
					if err == nil {
						err = lease.Release(w.Context())
					}
					if node := (*redlatch.NodeError)(nil); errors.As(err, &node) != cut {
						w.Errorf("%d: got %v", i, err)
					}
				})
			}
			wg.Wait()
			if peak != room {
				w.Errorf("%d calls were under way at a time, want %d", peak, room)
			}
			w.within(expiry/5, time.Since(began), "the crowd")
		})
	}
}
