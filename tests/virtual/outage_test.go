package virtual_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/tests/sim"
)

// brief is how long waiters hold a lock in these tests.
const brief = time.Millisecond

// serve lets waiters have the lock in their order, each for a moment; the first one has to have it within d.
func (w *world) serve(line []*waiter, d time.Duration, why string) {
	w.Helper()
	for i, wt := range line {
		lease := wt.within(d, fmt.Sprintf("number %d: %s", i, why))
		for _, later := range line[i+1:] {
			if later.in() != nil {
				w.Errorf("somebody overtook number %d: %s", i, why)
			}
		}
		time.Sleep(brief)
		if err := lease.Release(w.Context()); err != nil {
			w.Error(err)
		}
	}
}

// A release does not reach one of three nodes, which keeps the hold until it ends. Those in line have the lock with the other
// two all the same, in their order, and newcomers do not overtake them.
func TestBoundStaleHold(t *testing.T) {
	for _, k := range kinds[:3] {
		for _, at := range []int{0, 2} {
			t.Run(fmt.Sprintf("%s on node %d", k.name, at), func(t *testing.T) {
				seeds(t, 3, sim.Config{Nodes: 3}, func(w *world) {
					c := w.new()
					lease := w.take(k.lock(c).Lock)
					var line []*waiter
					for range 12 {
						line = append(line, w.wait(k.next(w.new()).Lock))
					}
					var overtaken atomic.Int64
					stop := w.newcomers(k.next(w.new()), 5*time.Millisecond, &overtaken)
					c.Link(at).Cut(true)
					w.free(lease)
					w.serve(line, claim, "two nodes of three are free")
					if w.do(w.Nodes[at], "EXISTS", k.hold) != 1 {
						w.Error("no hold was left")
					}
					if n := overtaken.Load(); n > 1 { // one may come just while a node gives the lock on
						w.Errorf("%d newcomers have overtaken those in line", n)
					}
					stop()
				})
			})
		}
	}
}

// A lock was taken while a node was down, which comes back without the hold while others wait. The lease regains this node, so it
// survives the loss of another one, and the waiters keep their order.
func TestBoundLackingHold(t *testing.T) {
	const perSecond = 60 // scripts of the four waiters, and for the repair of the node
	opts := redlatch.Options{Expiry: 3 * time.Second}
	for _, k := range kinds[:3] {
		for _, crowded := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, newcomers %t", k.name, crowded), func(t *testing.T) {
				seeds(t, 1, sim.Config{Nodes: 3}, func(w *world) {
					if err := w.Nodes[0].Crash(sim.KeepNone); err != nil {
						w.Fatal(err)
					}
					lease := w.take(k.lock(w.client(opts)).Lock)
					line := []*waiter{w.wait(k.next(w.client(opts)).Lock), w.wait(k.next(w.client(opts)).Lock)}
					w.Nodes[0].Restart(0)
					back := time.Now()
					line = append(line, w.wait(k.next(w.client(opts)).Lock), w.wait(k.next(w.client(opts)).Lock))
					var overtaken atomic.Int64
					stop := func() {}
					if crowded {
						stop = w.newcomers(k.next(w.client(opts)), near, &overtaken)
					}
					calls := w.stats.Calls.Load()
					for !slices.Equal(w.holders(k, w.Nodes[0]), w.holders(k, w.Nodes[1])) && time.Since(back) < time.Minute {
						time.Sleep(time.Millisecond)
					}
					w.within(opts.Expiry/3+time.Second, time.Since(back), "the repair of node 0")
					time.Sleep(time.Until(back.Add(5 * time.Second)))
					if err := w.Nodes[2].Crash(sim.KeepAll); err != nil {
						w.Fatal(err)
					}
					time.Sleep(3 * opts.Expiry)
					w.held(lease, "two of three have it")
					if n := float64(w.stats.Calls.Load()-calls) / time.Since(back).Seconds(); !crowded && n > perSecond {
						w.Errorf("%.0f scripts a second, want %d at most", n, perSecond)
					}
					stop()
					if n := overtaken.Load(); n > 0 {
						w.Errorf("%d newcomers had the lock", n)
					}
					_ = lease.Release(w.Context())
					w.serve(line, 2*maxPoll, "the lease was released")
				})
			})
		}
	}
}

// A node dies while 24 wait, when the lock is released or while it goes from one to the next. Once this is noticed, they are
// served as if the node had never been there.
func TestBoundNodeDies(t *testing.T) {
	const waiting = 24
	for name, c := range map[string]struct {
		most time.Duration
		dies func(w *world)
	}{
		"healthy": {0, func(*world) {}},
		"killed":  {200 * time.Millisecond, func(w *world) { _ = w.Nodes[0].Crash(sim.KeepAll) }},
		"a black hole": {time.Second, func(w *world) {
			for _, c := range w.Clients {
				c.Link(0).Cut(true)
			}
		}},
		"hung": {time.Second, func(w *world) { w.Nodes[0].Pause() }},
	} {
		for _, served := range []int{0, waiting / 3} {
			t.Run(fmt.Sprintf("%s when %d have been served", name, served), func(t *testing.T) {
				seeds(t, 2, sim.Config{Nodes: 3}, func(w *world) {
					lease := w.take(w.new().mutex().Lock)
					var line []*waiter
					for range waiting {
						line = append(line, w.wait(w.new().mutex().Lock))
					}
					time.Sleep(4 * time.Second) // they sleep for as long as ever
					if served == 0 {
						c.dies(w)
					}
					began := time.Now()
					_ = lease.Release(w.Context())
					if served > 0 {
						w.serve(line[:served], near, "nothing has happened yet")
						c.dies(w)
					}
					w.serve(line[served:], c.most+near, "two nodes of three are there")
					w.within(c.most+waiting*(brief+5*trip), time.Since(began), "the line")
				})
			})
		}
	}
}

// Waiters are cancelled while the nodes are away. When these have been back for a moment, nothing of the waiters stands in
// anybody's way.
func TestCancelledWhileNodesWereAway(t *testing.T) {
	each(t, func(w *world) {
		const leaving = 24
		for _, n := range w.Nodes {
			w.put(mutex, n, time.Minute)
		}
		var line []*waiter
		for range leaving {
			line = append(line, w.wait(w.new().mutex().Lock))
		}
		for _, n := range w.Nodes {
			if err := n.Crash(sim.KeepAll); err != nil {
				w.Fatal(err)
			}
		}
		for _, wt := range line {
			wt.leave()
		}
		time.Sleep(1500 * time.Millisecond)
		if got := len(w.waiting(mutex, w.Nodes[0])); got != leaving {
			w.Fatalf("%d stand in line when the nodes come back, want all %d", got, leaving)
		}
		for _, n := range w.Nodes {
			n.Restart(0)
			w.do(n, "DEL", "m")
		}
		time.Sleep(300 * time.Millisecond)
		w.free(w.take(w.new().mutex().TryLock))
	})
}

// A node's clock is set back when a waiter was called that has died. What the node keeps for the dead one seems to last for longer
// than any claim does, and is over. The live waiters keep their order, and later ones come after them.
func TestClockSetBackBesideALine(t *testing.T) {
	for _, by := range []time.Duration{10 * time.Second, time.Minute} {
		t.Run(by.String(), func(t *testing.T) {
			eachKind(t, func(w *world, k kind) {
				lease, dead := w.take(k.lock(w.new()).Lock), w.new()
				w.wait(k.next(dead).Lock)
				line := []*waiter{w.wait(k.next(w.new()).Lock), w.wait(k.next(w.new()).Lock)}
				dead.Kill()
				w.free(lease)
				w.Nodes[0].Step(-by)
				line = append(line, w.wait(k.next(w.new()).Lock))
				lease = line[0].within(claim+maxPoll+near, "the called one is dead")
				w.Nodes[0].Step(-by)
				line = append(line, w.wait(k.next(w.new()).Lock))
				w.free(lease)
				w.serve(line[1:], near, "they live, and are called")
				w.free(w.take(k.next(w.new()).TryLock))
			})
		})
	}
}

// Three processes want a mutex all the time, each for a millisecond. They list the nodes in other orders, or one does not get to a
// node, or a node is far: all have their share, and nobody waits for long.
func TestBoundContention(t *testing.T) {
	const clients, during = 3, 3 * time.Second
	same := func(int) func([]core.Scripter) []core.Scripter { return rotated(0) }
	for _, c := range []struct {
		name    string
		nodes   int
		list    func(i int) func([]core.Scripter) []core.Scripter
		befalls func(w *world)
		least   int           // grants
		longest time.Duration // wait
		uneven  float64       // the most grants of a client to the least
	}{
		{"one node", 1, same, func(*world) {}, 800, 6 * near, 1.5},
		{"three nodes", 3, same, func(*world) {}, 800, 6 * near, 1.5},
		{"other orders", 3, rotated, func(*world) {}, 800, 6 * near, 1.5},
		{"other orders of two nodes", 2, func(i int) func([]core.Scripter) []core.Scripter { return rotated(i % 2) }, func(*world) {}, 800, 6 * near, 1.5},
		{"cut off from a node", 3, same, func(w *world) { w.Clients[2].Link(0).Cut(true) }, 800, 6 * near, 1.5},
		{"cut off later", 3, same, func(w *world) { time.AfterFunc(time.Second, func() { w.Clients[0].Link(0).Cut(true) }) }, 800, 6 * near, 1.5},
		{"a slow node", 3, same, func(w *world) {
			for _, c := range w.Clients {
				c.Link(0).SetDelay(50*time.Millisecond, 51*time.Millisecond)
			}
		}, 800, 6 * near, 1.5},
		{"a far node", 3, same, func(w *world) {
			for _, c := range w.Clients {
				c.Link(2).SetDelay(300*time.Millisecond, 301*time.Millisecond)
			}
		}, 800, 6 * near, 1.5},
	} {
		t.Run(c.name, func(t *testing.T) {
			seeds(t, 2, sim.Config{Nodes: c.nodes}, func(w *world) {
				var locks []taking
				for i := range clients {
					locks = append(locks, w.listed(redlatch.Options{}, c.list(i)).mutex().Lock)
				}
				c.befalls(w)
				r := w.contend(during, brief, locks...)
				w.Logf("%d grants, the longest wait was %v", r.grants, r.longest)
				if r.total() < c.least || r.uneven() > c.uneven {
					w.Errorf("the clients had the lock %d times, want %d in all, and the most at most %v times the least", r.grants, c.least, c.uneven)
				}
				w.within(c.longest, r.longest, "the longest wait")
			})
		})
	}
}

// One of three nodes is down, and six clients try for a lock again and again, or wait for it for a moment. If they do not get it,
// they learn that somebody has it, and nothing of the node: that would be an alarm for each job that is skipped.
func TestTriesBesideADeadNode(t *testing.T) {
	for i := range 4 {
		hangs, waits := i%2 == 1, i > 1
		t.Run(fmt.Sprintf("hangs: %t, waits: %t", hangs, waits), func(t *testing.T) {
			seeds(t, 3, sim.Config{Nodes: 3}, func(w *world) {
				if !hangs {
					if err := w.Nodes[2].Crash(sim.KeepNone); err != nil {
						w.Fatal(err)
					}
				}
				var granted, refused atomic.Int64
				var wg sync.WaitGroup
				for range 6 {
					c := w.new()
					c.Link(2).Cut(hangs)
					wg.Go(func() {
						for range 50 {
							lock, ctx, cancel := c.mutex().TryLock, w.Context(), func() {}
							if waits {
								lock = c.mutex().Lock
								ctx, cancel = context.WithTimeout(ctx, near/2)
							}
							lease, err := lock(ctx)
							cancel()
							switch {
							case errors.Is(err, redlatch.ErrNotAcquired):
								refused.Add(1)
							case err != nil:
								w.Errorf("got %v, want %v", err, redlatch.ErrNotAcquired)
							default:
								granted.Add(1)
								time.Sleep(brief)
								w.free(lease)
							}
							time.Sleep(2 * brief)
						}
					})
				}
				wg.Wait()
				if granted.Load() < 10 || refused.Load() < 10 {
					w.Errorf("%d were granted and %d refused, want both many times", granted.Load(), refused.Load())
				}
			})
		})
	}
}

// One of three nodes is far away. Four clients try for a lock at the same moment, as replicas that start a job do: one gets it, and
// all know that long before the far node answers. A client that went on to try would have the lock when the job is done.
func TestTriesBesideAFarNode(t *testing.T) {
	seeds(t, 3, sim.Config{Nodes: 3}, func(w *world) {
		var clients []*client
		for range 4 {
			c := w.new()
			c.Link(2).SetDelay(300*time.Millisecond, 301*time.Millisecond)
			w.free(w.take(c.mutex().TryLock))
			clients = append(clients, c)
		}
		time.Sleep(2 * time.Second) // the far node has answered each of them
		for i := range 30 {
			var granted atomic.Int64
			var wg sync.WaitGroup
			for _, c := range clients {
				wg.Go(func() {
					began := time.Now()
					lease, err := c.Provider.Mutex(fmt.Sprint("job-", i)).TryLock(w.Context())
					w.within(claim+near, time.Since(began), "TryLock")
					if err == nil {
						granted.Add(1)
						time.Sleep(2 * claim)
						w.free(lease)
					} else if !errors.Is(err, redlatch.ErrNotAcquired) {
						w.Errorf("got %v, want %v", err, redlatch.ErrNotAcquired)
					}
				})
			}
			wg.Wait()
			if n := granted.Load(); n != 1 {
				w.Errorf("%d clients got the lock, want 1", n)
			}
		}
	})
}

// meets is a node whose next pipeline meets something else.
type meets struct {
	*sim.Link
	next func(ctx context.Context) error // nil: the node
}

func (m *meets) Pipeline(ctx context.Context, commands [][]string) ([]any, error) {
	if next := m.next; next != nil {
		m.next = nil
		return nil, next(ctx)
	}
	return m.Link.Pipeline(ctx, commands)
}

// meeting returns a client next to the only node, and the node.
func (w *world) meeting(opts redlatch.Options) (*client, *meets) {
	node := &meets{}
	return w.beside(opts, func(l *sim.Link) core.Scripter {
		node.Link = l
		return node
	}), node
}

// A provider is closed while a caller waits for the node's answer in its own goroutine. What the node says then is no reason.
func TestCloseBeforeTheAnswer(t *testing.T) {
	in(t, 1, func(w *world) {
		c, node := w.meeting(redlatch.Options{})
		node.next = func(context.Context) error {
			go c.Close()
			synctest.Wait()
			return errors.New("BUSY Redis is busy running a script")
		}
		if _, err := c.mutex().Lock(w.Context()); node.next != nil || !errors.Is(err, redlatch.ErrClosed) {
			w.Errorf("asked: %v, got %v, want %v", node.next == nil, err, redlatch.ErrClosed)
		}
	})
}

// A call was late and made again, so the node may be told once more to remove what was released. That is nothing that was left.
func TestCloseAfterALateCall(t *testing.T) {
	in(t, 1, func(w *world) {
		var es events
		c, node := w.meeting(es.with(redlatch.Options{}))
		node.next = func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		w.free(w.take(c.mutex().Lock))
		if err := c.Close(); err != nil || node.next != nil {
			w.Errorf("Close: %v; a call was late: %v", err, node.next == nil)
		}
		if left := es.of(observe.Abandoned); len(left) != 0 {
			w.Errorf("got %+v, want none: the lock was released", left)
		}
	})
}

// later is a node to which the client subscribes only when it may, and whose answers about one lock come only when they may.
type later struct {
	*sim.Link
	name            string
	subscribe, tell chan struct{} // closed: it may
}

func (l *later) Subscribe(ctx context.Context, channel string, ready func(), deliver func(string)) error {
	<-l.subscribe
	return l.Link.Subscribe(ctx, channel, ready, deliver)
}

func (l *later) Pipeline(ctx context.Context, commands [][]string) ([]any, error) {
	replies, err := l.Link.Pipeline(ctx, commands)
	if slices.Contains(commands[0], l.name) {
		<-l.tell
	}
	return replies, err
}

// A waiter is called after it got its place in line, before the client has subscribed and before the waiter knows that it
// was refused. It asks once more, and does not wait for a call that nobody heard.
func TestCalledBeforeTheSubscription(t *testing.T) {
	in(t, 1, func(w *world) {
		node := &later{name: "wanted", subscribe: make(chan struct{}), tell: make(chan struct{})}
		c := w.beside(patient, func(l *sim.Link) core.Scripter {
			node.Link = l
			return node
		})
		holder := w.new()
		wanted := w.take(holder.Mutex("wanted").Lock)
		w.take(holder.mutex().Lock)
		w.wait(c.mutex().Lock) // for whom the client subscribes
		waits := w.wait(c.Mutex("wanted").Lock)
		time.Sleep(5 * time.Millisecond)
		w.free(wanted)
		time.Sleep(5 * time.Millisecond)
		close(node.subscribe)
		time.Sleep(5 * time.Millisecond)
		close(node.tell)
		w.free(waits.within(claim+near, "it was called"))
	})
}

// ending is a context that ends as soon as somebody waits for that.
type ending struct {
	context.Context
	awaited atomic.Bool
}

func (e *ending) Done() <-chan struct{} {
	e.awaited.Store(true)
	done := make(chan struct{})
	close(done)
	return done
}

func (e *ending) Err() error {
	if e.awaited.Load() {
		return context.Canceled
	}
	return nil
}

// A call is cancelled while it asks for a free lock. Nobody else has that, and the error does not say so.
func TestCancelledBesideNobody(t *testing.T) {
	each(t, func(w *world) {
		c, cancelled := w.new(), 0
		for range 50 {
			lease, err := c.mutex().Lock(&ending{Context: context.Background()})
			switch {
			case err == nil:
				w.free(lease)
			case !errors.Is(err, context.Canceled) || errors.Is(err, redlatch.ErrNotAcquired):
				w.Fatalf("got %v, want %v alone", err, context.Canceled)
			default:
				cancelled++
			}
			time.Sleep(near)
		}
		if cancelled == 0 {
			w.Error("no call was cancelled")
		}
	})
}

// giveUp starts callers, one after each gap, that take turns with the locks. Each is cancelled after half a second, as a request is
// whose client has gone. It returns their errors.
func giveUp(callers int, gap time.Duration, locks ...redlatch.Locker) []error {
	errs := make([]error, callers)
	var wg sync.WaitGroup
	for i := range errs {
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(500*time.Millisecond, cancel)
		wg.Go(func() { errs[i] = redlatch.Do(ctx, locks[i%len(locks)], func(context.Context) error { return nil }) })
		time.Sleep(gap)
	}
	wg.Wait()
	return errs
}

// Callers of one process come at almost the same time, and wait for as long. So each comes to the front of their line when it has no
// time left for an answer. It has waited for others all the same, and does not blame the nodes.
func TestCallersThatGiveUpTogether(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		c := w.new()
		defer w.free(w.take(k.lock(w.new()).Lock))
		locks := []redlatch.Locker{k.next(c)}
		if k.name == "writer" {
			locks = append(locks, asReader(c), asReader(c))
		}
		for i, err := range giveUp(30, 10*time.Microsecond, locks...) {
			if !errors.Is(err, redlatch.ErrNotAcquired) {
				w.Fatalf("caller %d got %v, want %v", i, err, redlatch.ErrNotAcquired)
			}
		}
	})
}

// A process far from the nodes has a stream of callers, and the lock is held until they begin to give up: from then on the first of them
// has little time left, or less than an answer takes. They get the lock all the same when it is free, and their turn beside other processes.
func TestStreamOfCallersThatGiveUp(t *testing.T) {
	for _, tt := range []struct{ rivals, perSecond int }{{0, 200}, {3, 200}, {3, 10}} {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			eachKind(t, func(w *world, k kind) {
				c, held := w.new(), w.take(k.lock(w.new()).Lock)
				for i := range w.Nodes {
					c.Link(i).SetDelay(near, near)
				}
				var others []taking
				for range tt.rivals {
					others = append(others, k.next(w.new()).Lock)
				}
				var wg sync.WaitGroup
				wg.Go(func() {
					time.Sleep(time.Second)
					w.free(held)
					w.contend(3*time.Second, 5*near, others...)
				})
				errs := giveUp(3*tt.perSecond, time.Second/time.Duration(tt.perSecond), k.next(c))
				wg.Wait()
				if !errors.Is(errs[0], redlatch.ErrNotAcquired) {
					w.Errorf("the first caller got %v, want that it has given up", errs[0])
				}
				for some := range slices.Chunk(errs[tt.perSecond:], tt.perSecond/2) {
					if !slices.Contains(some, nil) {
						w.Errorf("no caller of half a second got the lock; the first: %v", some[0])
					}
				}
			})
		})
	}
}

// The first caller of a process gives up when it has been the first for a while. Nobody is passed over for that.
func TestOrderBehindACallerThatGivesUp(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		c, held := w.new(), w.take(k.lock(w.new()).Lock)
		var line []*waiter
		for range 4 {
			line = append(line, w.wait(k.next(c).Lock))
		}
		for _, wt := range line[:2] {
			time.Sleep(time.Second)
			wt.leave()
		}
		time.Sleep(near)
		w.free(held)
		for _, wt := range line[2:] {
			w.free(wt.within(time.Second, "it is the next one"))
		}
	})
}

// Callers of one process wait for nodes that hang. No caller is at the front for long, or one is all the time. Neither looks as if
// others had the lock.
func TestCallersBehindASilence(t *testing.T) {
	for _, stays := range []bool{false, true} {
		each(t, func(w *world) {
			c := w.new()
			w.free(w.take(c.mutex().Lock))
			for _, n := range w.Nodes {
				n.Pause()
				defer n.Resume()
			}
			if stays {
				defer w.wait(c.mutex().Lock).leave()
			}
			for i, err := range giveUp(100, near, c.mutex()) {
				if failed := (*redlatch.NodeError)(nil); !errors.As(err, &failed) {
					w.Fatalf("the first one stays: %v; caller %d got %v, want a NodeError", stays, i, err)
				}
			}
		})
	}
}

// The question to one of three nodes fails, and the node is back a moment later. It gets the hold at once, so that another one may fail.
func TestNodeThatMissedTheQuestionCountsSoon(t *testing.T) {
	for _, k := range kinds[:3] {
		in(t, 3, func(w *world) {
			var away atomic.Bool
			c := w.client(redlatch.Options{}, without(2, &away))
			w.free(w.take(k.lock(c).Lock))
			away.Store(true)
			lease := w.take(k.lock(c).Lock)
			if held := w.holders(k, w.Nodes[2]); held != nil {
				w.Fatalf("%s: node 2 has %q", k.name, held)
			}
			away.Store(false)
			time.Sleep(time.Second)
			w.Nodes[0].Pause()
			time.Sleep(2 * expiry)
			w.held(lease, k.name+": two of three nodes are healthy")
			w.Nodes[0].Resume()
			w.free(lease)
		})
	}
}

// One of three nodes is far away, and its client has ten connections. Brief holds come faster than they serve. They do not keep a
// lease from that node, which needs it when another one fails.
func TestBriefHoldsDoNotCrowdAFarNode(t *testing.T) {
	in(t, 3, func(w *world) {
		pool, waited := make(chan struct{}, 10), atomic.Int64{}
		c := w.client(redlatch.Options{}, func(tp *tap) {
			if tp.node.Index != 2 {
				return
			}
			tp.link.SetDelay(40*time.Millisecond, 41*time.Millisecond)
			tp.call = func(_ string, pass func() ([]int64, error)) ([]int64, error) {
				if len(pool) == cap(pool) {
					waited.Add(1)
				}
				pool <- struct{}{}
				defer func() { <-pool }()
				return pass()
			}
		})
		var locks []taking
		for i := range 4 {
			locks = append(locks, c.Mutex(fmt.Sprint("brief-", i)).Lock)
		}
		done := make(chan tally)
		go func() { done <- w.contend(4*time.Second, 5*time.Millisecond, locks...) }()
		time.Sleep(3 * time.Second)
		lease := w.take(c.mutex().Lock)
		if brief := <-done; brief.total() < 1000 || waited.Load() == 0 {
			w.Errorf("%d brief holds, and %d calls waited for a connection; want a thousand, and some", brief.total(), waited.Load())
		}
		w.Nodes[0].Pause()
		time.Sleep(2 * expiry)
		w.held(lease, "two of three nodes are healthy")
		w.Nodes[0].Resume()
		w.free(lease)
	})
}

// An extension hangs in a client that ignores its deadline. Another one follows when the window has passed.
func TestExtensionThatHangsIsNotTheLast(t *testing.T) {
	in(t, 1, func(w *world) {
		hangs := &late{verb: "extend", node: -1, by: 3 * time.Second}
		hangs.left.Store(1)
		lease := w.take(w.client(redlatch.Options{Expiry: time.Second}, hangs.tap).mutex().Lock)
		time.Sleep(5 * time.Second)
		if w.held(lease, "one connection is to blame"); hangs.left.Load() > 0 {
			w.Error("no extension has hung")
		}
		w.free(lease)
	})
}
