package virtual_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/tests/sim"
)

// pooled is a client with a pool, as real ones are: a call that meets its deadline costs its connection, and a new one takes three
// round trips.
type pooled struct {
	link      *sim.Link
	roundTrip atomic.Int64
	idle      chan struct{}
	dialled   atomic.Int64
}

// pooled returns a client of the only node, with a connection that works.
func (w *world) pooled(opts redlatch.Options) (*client, *pooled) {
	p := &pooled{idle: make(chan struct{}, 100)}
	return w.beside(opts, func(link *sim.Link) core.Scripter { p.link = link; return p }), p
}

// move makes the way to the node so long.
func (p *pooled) move(roundTrip time.Duration) {
	p.roundTrip.Store(int64(roundTrip))
	p.dialled.Store(0)
}

func (p *pooled) EvalSha(context.Context, string, []string, []string) ([]int64, error) {
	return nil, core.ErrNoScript
}

func (p *pooled) Eval(ctx context.Context, source string, keys, args []string) ([]int64, error) {
	trips := int64(1)
	select {
	case <-p.idle:
	default:
		p.dialled.Add(1)
		trips += 3
	}
	if err := travel(ctx, trips*p.roundTrip.Load()); err != nil {
		return nil, err
	}
	reply, err := p.link.Eval(ctx, source, keys, args)
	if err == nil {
		p.idle <- struct{}{}
	}
	return reply, err
}

// travel takes so many ns, unless ctx ends before.
func travel(ctx context.Context, ns int64) error {
	select {
	case <-time.After(time.Duration(ns)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// The way to the node becomes so long that a call has time for its answer, but not for a new connection. A lease keeps the one it has.
func TestLeaseKeepsItsConnection(t *testing.T) {
	in(t, 1, func(w *world) {
		c, pool := w.pooled(redlatch.Options{Expiry: 5 * time.Second})
		lease := w.take(c.mutex().Lock)
		pool.move(300 * time.Millisecond)
		time.Sleep(time.Minute)
		if w.held(lease, "the node answers in time"); pool.dialled.Load() != 0 {
			w.Errorf("%d new connections, want none", pool.dialled.Load())
		}
		pool.move(0)
		w.free(lease)
	})
}

// The same for extensions that go together: none is sent twice.
func TestExtensionsTogetherHaveTheWindow(t *testing.T) {
	in(t, 1, func(w *world) {
		var pipes *timed
		c := w.beside(redlatch.Options{Expiry: 5 * time.Second}, func(link *sim.Link) core.Scripter {
			pipes = &timed{Link: link}
			return pipes
		})
		var leases []*redlatch.Lease
		for i := range 50 {
			leases = append(leases, w.take(c.Mutex(fmt.Sprint("m", i)).Lock))
		}
		time.Sleep(3 * time.Second) // the node learns the script
		pipes.roundTrip.Store(int64(300 * time.Millisecond))
		pipes.together.Store(0)
		time.Sleep(time.Minute)
		if together, cut := pipes.together.Load(), pipes.cut.Load(); together == 0 || cut != 0 {
			w.Errorf("%d pipelines had several extensions and %d were cut short, want some and none", together, cut)
		}
		pipes.roundTrip.Store(0)
		w.free(leases...)
	})
}

// timed counts the pipelines of several commands, and the pipelines that met their deadline.
type timed struct {
	*sim.Link
	roundTrip, together, cut atomic.Int64
}

func (t *timed) Pipeline(ctx context.Context, commands [][]string) ([]any, error) {
	if len(commands) > 1 {
		t.together.Add(1)
	}
	if err := travel(ctx, t.roundTrip.Load()); err != nil {
		t.cut.Add(1)
		return nil, err
	}
	return t.Link.Pipeline(ctx, commands)
}

// A waiter loses its connection in that case, and takes the time for a new one.
func TestWaiterGetsANewConnection(t *testing.T) {
	in(t, 1, func(w *world) {
		c, pool := w.pooled(redlatch.Options{Expiry: 5 * time.Second})
		first := w.take(w.new().mutex().Lock)
		next := w.wait(c.mutex().Lock)
		time.Sleep(time.Second)
		pool.move(300 * time.Millisecond)
		time.Sleep(3 * time.Second)
		w.free(first)
		lease := next.within(5*time.Second, "the lock is free, and the node answers in time")
		if pool.dialled.Load() == 0 {
			w.Error("no connection was lost")
		}
		pool.move(0)
		w.free(lease)
	})
}

// Three clients try at once, and each gets the node that is near it. Their releases are late, as over new connections. The one
// that goes first waits for them: a job that all skip is not done.
func TestTriesWithLateReleases(t *testing.T) {
	in(t, 3, func(w *world) {
		var tries []*redlatch.Mutex
		slow := &late{verb: "release", node: -1, by: 500 * time.Millisecond}
		for near := range w.Nodes {
			c := w.client(redlatch.Options{}, slow.tap)
			for i := range w.Nodes {
				if i != near {
					c.Link(i).SetDelay(10*time.Millisecond, 11*time.Millisecond)
				}
			}
			tries = append(tries, c.mutex())
		}
		slow.left.Store(100)
		leases := make(chan *redlatch.Lease)
		for _, m := range tries {
			go func() {
				lease, _ := m.TryLock(w.Context())
				leases <- lease
			}()
		}
		var won []*redlatch.Lease
		for range tries {
			if lease := <-leases; lease != nil {
				won = append(won, lease)
			}
		}
		if releases := 100 - slow.left.Swap(0); len(won) != 1 || releases < 2 {
			w.Errorf("%d have the lock and %d releases were late, want 1 and at least 2", len(won), releases)
		}
		time.Sleep(time.Second)
		w.free(won...)
	})
}

// The 3 s of Release count from its beginning, even if it first makes its own calls to a far node.
func TestReleaseCountsItsOwnCalls(t *testing.T) {
	in(t, 1, func(w *world) {
		pipes := &timed{}
		c := w.beside(redlatch.Options{}, func(link *sim.Link) core.Scripter { pipes.Link = link; return pipes })
		pipes.roundTrip.Store(int64(70 * time.Millisecond))
		for range 100 {
			w.free(w.take(c.mutex().Lock))
		}
		lease := w.take(c.mutex().Lock)
		w.Nodes[0].Pause()
		defer w.Nodes[0].Resume()
		began := time.Now()
		err := lease.Release(w.Context())
		if took := time.Since(began); err == nil || took < 3*time.Second || took > 3600*time.Millisecond {
			w.Errorf("got %v after %v, want an error after 3 to 3.6 s", err, took)
		}
	})
}

// A caller cannot leave a call that it makes itself, so it makes none to a node whose answers may take seconds (seed 21000031).
func TestFarNodeDoesNotKeepItsCallers(t *testing.T) {
	for _, call := range []string{"Lock", "Release"} {
		t.Run(call, func(t *testing.T) {
			in(t, 1, func(w *world) {
				pipes := &timed{}
				c := w.beside(redlatch.Options{}, func(link *sim.Link) core.Scripter { pipes.Link = link; return pipes })
				var lease *redlatch.Lease
				for i := 1; i <= 100; i++ {
					pipes.roundTrip.Store(int64(time.Duration(i) * 9 * time.Millisecond))
					var err error
					if lease, err = c.Mutex(fmt.Sprint(i)).Lock(w.Context()); err != nil {
						w.Fatal(err)
					}
				}
				w.Nodes[0].Pause()
				defer w.Nodes[0].Resume()
				ctx, cancel := context.WithCancel(w.Context())
				time.AfterFunc(near, cancel)
				began, err := time.Now(), error(nil)
				if call == "Lock" {
					_, err = c.mutex().Lock(ctx)
				} else {
					err = lease.Release(ctx)
				}
				if took := time.Since(began); !errors.Is(err, context.Canceled) || took > near+time.Second {
					w.Errorf("got %v after %v, want the context's error a second after its end at most", err, took)
				}
			})
		})
	}
}

// Calls that queue in this process are not the silence of a node that answers, however long that takes.
func TestBoundQueueIsNoSilence(t *testing.T) {
	for name, call := range map[string]func(*redlatch.Lease, context.Context) error{
		"Release": (*redlatch.Lease).Release, "Confirm": (*redlatch.Lease).Confirm,
	} {
		t.Run(name, func(t *testing.T) {
			in(t, 1, func(w *world) {
				c := w.client(redlatch.Options{Expiry: time.Minute, MinValidity: time.Minute - 3*time.Second})
				c.Link(0).SetDelay(650*time.Millisecond, 660*time.Millisecond)
				leases := make([]*redlatch.Lease, 3*512+1) // four round trips
				errs := make([]error, len(leases))
				var wg sync.WaitGroup
				for i := range leases {
					wg.Go(func() { leases[i], errs[i] = c.Mutex(fmt.Sprint(i)).Lock(w.Context()) })
				}
				if wg.Wait(); errors.Join(errs...) != nil {
					w.Fatal(cmp.Or(errs...))
				}
				began := time.Now()
				for i, lease := range leases {
					wg.Go(func() { errs[i] = call(lease, w.Context()) })
				}
				wg.Wait()
				if errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil }); len(errs) > 0 {
					w.Errorf("%d calls failed, the first with: %v", len(errs), errs[0])
				} else if took := time.Since(began); took < 5*time.Second {
					w.Errorf("the last call returned after %v, want a queue of 5 s at least", took)
				}
			})
		})
	}
}

// narrow is a client with few connections.
type narrow struct {
	*sim.Link
	roundTrip atomic.Int64
	inUse     chan struct{}
}

// travel waits for a connection, and uses it for a round trip.
func (n *narrow) travel(ctx context.Context) error {
	select {
	case n.inUse <- struct{}{}:
		defer func() { <-n.inUse }()
		return travel(ctx, n.roundTrip.Load())
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (n *narrow) EvalSha(ctx context.Context, sha string, keys, args []string) ([]int64, error) {
	if err := n.travel(ctx); err != nil {
		return nil, err
	}
	return n.Link.EvalSha(ctx, sha, keys, args)
}

func (n *narrow) Pipeline(ctx context.Context, commands [][]string) ([]any, error) {
	if err := n.travel(ctx); err != nil {
		return nil, err
	}
	return n.Link.Pipeline(ctx, commands)
}

// A client has few connections to a node that has become far. One by one it gets 300 calls through in 40 s: they have to go together.
func TestBoundCrowdOverFewConnections(t *testing.T) {
	in(t, 1, func(w *world) {
		client := &narrow{inUse: make(chan struct{}, 4)}
		c := w.beside(redlatch.Options{}, func(link *sim.Link) core.Scripter { client.Link = link; return client })
		leases := make([]*redlatch.Lease, 300)
		for i := range leases {
			leases[i] = w.take(c.RWMutex(fmt.Sprint(i)).Lock)
		}
		w.free(w.take(c.rw().Lock)) // the node learns the script
		client.roundTrip.Store(int64(530 * time.Millisecond))
		time.Sleep(2 * expiry)
		errs := make([]error, len(leases))
		var wg sync.WaitGroup
		for i, lease := range leases {
			wg.Go(func() { errs[i] = lease.Release(w.Context()) })
		}
		wg.Wait()
		if errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil }); len(errs) > 0 {
			w.Errorf("%d releases failed, the first with: %v", len(errs), errs[0])
		}
	})
}
