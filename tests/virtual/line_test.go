package virtual_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/tests/sim"
)

// Waiters that do not ask by themselves come in the order of arrival, each called by a release.
func TestOrderOfArrival(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		lease := w.take(k.lock(w.client(patient)).Lock)
		var line []*waiter
		for range 6 {
			line = append(line, w.wait(k.next(w.client(patient)).Lock))
		}
		for i, wt := range line {
			w.free(lease)
			lease = wt.within(near, "it was called")
			for _, later := range line[i+1:] {
				if later.in() != nil {
					w.Errorf("somebody overtook waiter %d", i)
				}
			}
			for _, n := range w.Nodes {
				if got, want := len(w.waiting(k, n)), len(line)-i-1; got != want {
					w.Errorf("waiter %d has the lock, and %d wait at node %d, want %d", i, got, n.Index, want)
				}
			}
		}
		w.free(lease)
		w.free(w.take(k.lock(w.new()).TryLock))
	})
}

// Nobody takes what is free before the called waiter has come.
func TestNobodyOvertakesTheCalled(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		lease, called := w.take(k.lock(w.client(patient)).Lock), w.client(patient)
		wt := w.wait(k.next(called).Lock)
		called.Pause(false)
		w.free(lease)
		w.refused(k.next(w.client(patient)).TryLock, "a waiter is called")
		late := w.wait(k.next(w.client(patient)).Lock)
		called.Resume()
		lease = wt.within(claim/2, "it was called and came in time")
		if late.in() != nil {
			w.Error("the later waiter holds it, too")
		}
		w.free(lease)
		w.free(late.within(near, "it is next"))
	})
}

// A called waiter that finds another program's hold keeps its place.
func TestForeignLockerDoesNotCostThePlace(t *testing.T) {
	in(t, 1, func(w *world) {
		first, called := w.take(w.new().mutex().Lock), w.new()
		wt, next := w.wait(called.mutex().Lock), w.wait(w.new().mutex().Lock)
		called.Pause(false)
		w.free(first)
		w.put(mutex, w.Nodes[0], 4*time.Second)
		called.Resume()
		lease := wt.within(5*time.Second, "the foreign hold has ended")
		if next.in() != nil {
			w.Error("the next one overtook it")
		}
		w.free(lease)
		w.free(next.within(time.Second, "it is next"))
	})
}

// The first in line has died, or hangs. The next one has the lock after the claim time, and what it takes to find out.
func TestDeadHeadIsDropped(t *testing.T) {
	for what, stops := range map[string]func(*client){"killed": func(c *client) { c.Kill() }, "hung": func(c *client) { c.Pause(true) }} {
		t.Run(what, func(t *testing.T) {
			eachKind(t, func(w *world, k kind) {
				lease, dead := w.take(k.lock(w.new()).Lock), w.new()
				first, next := w.wait(k.next(dead).Lock), w.wait(k.next(w.new()).Lock)
				stops(dead)
				began := time.Now()
				w.free(lease)
				lease = next.within(claim+maxPoll+near, "the first one does not come")
				if took := next.at.Sub(began); took < claim {
					w.Errorf("the next one has the lock after %v, want %v at least: the first may come", took, claim)
				}
				dead.Resume()
				time.Sleep(2 * time.Second)
				if first.in() != nil {
					w.Error("two have the lock")
				}
				w.free(lease)
				if what == "hung" {
					w.free(first.within(near, "it is next"))
				}
			})
		})
	}
}

// Fifty waiters in a row have died, or hang. Each costs its claim time, and one live waiter finds that out for all.
func TestPeer18FiftyDeadHeads(t *testing.T) {
	const dead, live = 50, 20
	eachKind(t, func(w *world, k kind) {
		lease := w.take(k.lock(w.new()).Lock)
		for i := range dead {
			c := w.new()
			w.wait(k.next(c).Lock)
			if i%2 == 0 {
				c.Pause(true)
				defer c.Resume()
			} else {
				c.Kill()
			}
		}
		asked := make([]atomic.Int64, live)
		var line []*waiter
		for i := range asked {
			line = append(line, w.wait(k.next(w.client(redlatch.Options{}, counting("acquire", &asked[i]))).Lock))
		}
		time.Sleep(time.Second)
		for i := range asked {
			asked[i].Store(0)
		}
		published := w.stats.Published.Load()
		w.free(lease)
		lease = line[0].within(8*maxPoll+dead*(claim+2*trip), "those before it are dead")
		if n := w.stats.Published.Load() - published; n < dead {
			w.Errorf("%d waiters were called, want all %d that are dead", n, dead)
		}
		scripts := int64(0)
		for i := range asked {
			scripts += asked[i].Load()
		}
		if all := int64(len(w.Nodes) * dead * live); scripts > all/4 {
			w.Errorf("those who live have asked %d times, and would %d times if all of them looked after the dead", scripts, all)
		}
		w.free(lease)
	})
}

// If the context of a waiter ends when the waiter is called, the next one is called at once.
func TestPeer28HeadCancelledWhenCalled(t *testing.T) {
	const leaving = 50
	eachKind(t, func(w *world, k kind) {
		var called, quick atomic.Int64
		lease := w.take(k.lock(w.new()).Lock)
		for range leaving {
			ctx, cancel := context.WithCancel(w.Context())
			lock := k.next(w.client(redlatch.Options{}, func(tp *tap) {
				tp.told = func() {
					if ctx.Err() == nil {
						called.Add(1)
					}
					cancel()
				}
			}))
			w.wait(func(context.Context) (*redlatch.Lease, error) {
				lease, err := lock.Lock(ctx)
				if err != nil {
					return nil, nil
				}
				quick.Add(1) // its goroutine ran before its context ended
				return nil, lease.Release(w.Context())
			})
		}
		last := w.wait(k.next(w.new()).Lock)
		w.free(lease)
		w.free(last.within((leaving+3+2*time.Duration(quick.Load()))*2*trip, "the others leave when they are called"))
		if called.Load() != leaving || quick.Load() > leaving/5 {
			w.Errorf("%d were called, and %d had the lock, want all %d, and most to leave", called.Load(), quick.Load(), leaving)
		}
	})
}

// A holder that died: the first in line comes when the hold has ended.
func TestDeadHoldersLockGoesToTheFirst(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		dead := w.client(patient)
		began := time.Now()
		w.take(k.lock(dead).Lock)
		dead.Kill()
		wt := w.wait(k.next(w.client(patient)).Lock)
		w.free(wt.within(expiry+near, "the holder died"))
		if took := wt.at.Sub(began); took < expiry-100*time.Millisecond {
			w.Errorf("held after %v, before the holder's lease ended", took)
		}
	})
}

// The nodes remember a waiter for as long as it waits.
func TestLineOutlastsSleeps(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		lease := w.take(k.lock(w.new()).Lock)
		line := []*waiter{w.wait(k.next(w.client(patient)).Lock), w.wait(k.next(w.client(patient)).Lock), w.wait(k.next(w.client(patient)).Lock)}
		time.Sleep(20 * time.Minute)
		for _, wt := range line {
			w.free(lease)
			lease = wt.within(near, "it is called")
		}
		w.free(lease)
	})
}

// A waiter that leaves lets the waiters behind it in.
func TestLeavingCallsTheNext(t *testing.T) {
	each(t, func(w *world) {
		first := w.take(w.client(patient).rw().RLock)
		second := w.wait(w.client(patient).rw().Lock)
		late := w.wait(w.client(patient).rw().RLock)
		if late.in() != nil {
			w.Error("a reader overtook the writer")
		}
		second.leave()
		w.free(first, late.within(near, "the writer has left"))
	})
}

// All waiters that fit get the lock together, and no other waiter is called.
func TestReadersAndPermitsGoTogether(t *testing.T) {
	in(t, 1, func(w *world) {
		held := w.take(w.client(patient).rw().Lock)
		permits := []*redlatch.Lease{w.take(w.client(patient).semaphore(2).Acquire), w.take(w.client(patient).semaphore(2).Acquire)}
		var readers, takers []*waiter
		for range 3 {
			c := w.client(patient)
			readers = append(readers, w.wait(c.rw().RLock))
			takers = append(takers, w.wait(c.semaphore(2).Acquire))
		}
		behind := w.wait(w.client(patient).rw().Lock)
		w.free(held)
		w.free(permits...)
		for _, r := range readers {
			w.held(r.within(near, "all readers go together"), "")
		}
		for _, p := range takers[:2] {
			w.held(p.within(near, "two permits are free"), "")
		}
		if takers[2].in() != nil || len(w.waiting(permit, w.Nodes[0])) != 1 || len(w.waiting(writer, w.Nodes[0])) != 1 {
			w.Error("the third permit was given away, or the writer behind the readers was called")
		}
		w.free(takers[0].in())
		w.free(takers[2].within(near, "a permit is free"), takers[1].in())
		for _, r := range readers {
			w.free(r.in())
		}
		w.free(behind.within(near, "the readers have gone"))
	})
}

// When a waiter is called, a newcomer may take what is free beside it.
func TestRoomBesideTheCalled(t *testing.T) {
	in(t, 1, func(w *world) {
		var held []*redlatch.Lease
		for range 3 {
			held = append(held, w.take(w.client(patient).semaphore(3).Acquire))
		}
		called := w.client(patient)
		wt := w.wait(called.semaphore(3).Acquire)
		called.Pause(false)
		w.free(held[0], held[1])
		lease := w.take(w.client(patient).semaphore(3).TryAcquire)
		w.refused(w.client(patient).semaphore(3).TryAcquire, "the last permit is the called one's")
		called.Resume()
		w.free(wt.within(claim/2, "it was called"), lease, held[2])
	})
}

// newcomers lets a client try for a lock again and again, and hold it for 5 ms each time. It counts the grants, until stop.
func (w *world) newcomers(lock redlatch.Locker, every time.Duration, granted *atomic.Int64) (stop func()) {
	ctx, cancel := context.WithCancel(w.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ; ctx.Err() == nil; time.Sleep(every) {
			if lease, err := lock.TryLock(ctx); err == nil {
				granted.Add(1)
				time.Sleep(5 * time.Millisecond)
				_ = lease.Release(w.Context())
			}
		}
	}()
	return func() { cancel(); <-done }
}

// Waiters that cannot be called, first or second in line, ask by themselves within their claim time, whatever their options
// say. So nobody overtakes them, and those behind them do not wait for long.
func TestWaitersThatCannotBeCalled(t *testing.T) {
	each(t, func(w *world) {
		holder, called, newcomer := w.new(), w.new(), w.new()
		first, second := w.listed(patient, pushless), w.listed(patient, pushless)
		var overtaken atomic.Int64
		for range 12 {
			lease := w.take(holder.mutex().Lock)
			line := []*waiter{w.wait(first.mutex().Lock), w.wait(second.mutex().Lock), w.wait(called.mutex().Lock)}
			time.Sleep(time.Second)
			stop := w.newcomers(newcomer.mutex(), 5*time.Millisecond, &overtaken)
			w.free(lease)
			w.free(line[0].within(pollClaim, "it asks"))
			lease = line[1].within(pollClaim, "it asks, too")
			stop()
			w.free(lease)
			w.free(line[2].within(near, "it is called"))
		}
		if n := overtaken.Load(); n > 0 {
			w.Errorf("%d newcomers have overtaken those in line", n)
		}
	})
}

// Five that could not be called have died in line. Each costs what it had to come.
func TestBoundPushlessDead(t *testing.T) {
	const dead = 5
	for _, nodes := range []int{1, 3} {
		for what, list := range map[string]func([]core.Scripter) []core.Scripter{"without push": pushless, "with push": rotated(0)} {
			t.Run(fmt.Sprintf("%s on %d", what, nodes), func(t *testing.T) {
				seeds(t, 3, sim.Config{Nodes: nodes}, func(w *world) {
					lease := w.take(w.new().mutex().Lock)
					for range dead {
						c := w.listed(redlatch.Options{}, pushless)
						w.wait(c.mutex().Lock)
						c.Kill()
					}
					wt := w.wait(w.listed(redlatch.Options{}, list).mutex().Lock)
					w.free(lease)
					// So far back in line it asks each node the less often, the more they are.
					w.free(wt.within(time.Duration(nodes)*3*maxPoll/2+dead*(pollClaim+3*trip), "those before it are dead"))
				})
			})
		}
	}
}

// The subscriptions have gone deaf, as after a failover, when a waiter is called. It comes by itself, and has a new one then.
func TestDeafSubscriptionIsRenewed(t *testing.T) {
	each(t, func(w *world) {
		holder, waits := w.new(), w.client(redlatch.Options{MinBusyWait: time.Second, MaxBusyWait: time.Second})
		handOver := func() time.Duration {
			lease := w.take(holder.mutex().Lock)
			wt := w.wait(waits.mutex().Lock)
			time.Sleep(2500 * time.Millisecond) // between two questions of the waiter
			began := time.Now()
			w.free(lease)
			w.free(wt.within(2*time.Second, "it asks by itself"))
			return wt.at.Sub(began)
		}
		w.within(near, handOver(), "a hand-over by a message")
		for _, n := range w.Nodes {
			n.Deafen()
		}
		if took := handOver(); took < claim || w.stats.Faults(sim.PushDeaf) == 0 {
			w.Errorf("the waiter came after %v, want it to come by itself", took)
		}
		time.Sleep(claim)
		for range 3 {
			w.within(2*near, handOver(), "a hand-over by a new subscription") // the mutex rests before
		}
	})
}

// A waiter's subscription breaks off with the message that calls it. The waiter asks at once when it has a new one.
func TestCallThatWasMissed(t *testing.T) {
	in(t, 1, func(w *world) {
		lease := w.take(w.new().mutex().Lock)
		wt := w.wait(w.client(patient).mutex().Lock)
		breakOff := w.Nodes[0].Deafen()
		w.free(lease)
		breakOff()
		w.free(wt.within(claim, "it may have missed a call"))
		if w.stats.Faults(sim.PushDeaf) != 1 {
			w.Error("no call was missed")
		}
	})
}

// A waiter is far from one of the nodes, where its place is taken later than on the others. All nodes sort the same all the
// same: by when the waiters came.
func TestPlaceIsTheSameEverywhere(t *testing.T) {
	in(t, 3, func(w *world) {
		lease, far := w.take(w.new().mutex().Lock), w.new()
		far.Link(2).SetDelay(4*near, 5*near)
		older := w.wait(far.mutex().Lock)
		younger := w.wait(w.new().mutex().Lock)
		before := w.waiting(mutex, w.Nodes[2])
		time.Sleep(30 * near) // its first call looked whether the lock is free
		line := w.waiting(mutex, w.Nodes[0])
		if len(before) != 1 || len(line) != 2 || before[0] != line[1] {
			w.Fatalf("in line at node 2 is %q, want the second of %q", before, line)
		}
		for _, n := range w.Nodes[1:] {
			if here := w.waiting(mutex, n); !slices.Equal(here, line) {
				w.Errorf("in line at node %d are %q, and at node 0 %q", n.Index, here, line)
			}
		}
		w.free(lease)
		w.free(older.within(10*near, "it came first"))
		w.free(younger.within(10*near, "it is next"))
	})
}

// Two nodes of four have two waiters in one order, and two in the other, so each of them is given half of the nodes. They
// settle that soon, and a third one comes after both.
func TestBoundLinesThatDisagree(t *testing.T) {
	seeds(t, 8, sim.Config{Nodes: 4}, func(w *world) {
		lease := w.take(w.new().mutex().Lock)
		line := []*waiter{w.wait(w.new().mutex().Lock), w.wait(w.new().mutex().Lock)}
		for _, n := range w.Nodes[2:] {
			first := texts(w.do(n, "ZRANGEBYSCORE", mutex.line, "-inf", "(0"))[0]
			w.do(n, "ZINCRBY", mutex.line, "100000", first) // 100 ms later
		}
		if a, b := w.waiting(mutex, w.Nodes[0]), w.waiting(mutex, w.Nodes[2]); a[0] != b[1] || a[1] != b[0] {
			w.Fatalf("in line are %q and %q, want two orders", a, b)
		}
		time.Sleep(claim)
		third := w.wait(w.new().mutex().Lock)
		w.free(lease)
		for range 2 {
			lease, line = w.first(line, 500*time.Millisecond, "one of them gives way")
			if third.in() != nil {
				w.Error("the third one came before both")
			}
			w.free(lease)
		}
		w.free(third.within(claim, "it is the only one"))
	})
}

// Two waiters without push are given half of the nodes each, and each is the first there again when it gives them back. They settle
// that too, on four nodes and on two of three.
func TestBoundPushlessLinesThatDisagree(t *testing.T) {
	for _, nodes := range []int{3, 4} {
		seeds(t, 8, sim.Config{Nodes: nodes}, func(w *world) {
			lease, half := w.take(w.new().mutex().Lock), nodes/2
			for _, n := range w.Nodes[:half] {
				n.Step(-500 * time.Millisecond)
			}
			var line []*waiter
			for _, off := range []time.Duration{0, -time.Hour} { // the second one's place is by each node's own clock
				c := w.listed(redlatch.Options{}, pushless)
				c.Wall.Step(off)
				if nodes == 3 {
					c.Link(2).Sever()
				}
				line = append(line, w.wait(c.mutex().Lock))
			}
			if a, b := w.waiting(mutex, w.Nodes[0]), w.waiting(mutex, w.Nodes[half]); a[0] != b[1] || a[1] != b[0] {
				w.Fatalf("in line are %q and %q, want two orders", a, b)
			}
			time.Sleep(claim)
			w.free(lease)
			for range 2 {
				lease, line = w.first(line, time.Second, "one of them gives way")
				w.free(lease)
			}
		})
	}
}

// Others hold two of three nodes for long. A waiter that is given the third one again and again leaves it alone soon, and keeps
// its place everywhere.
func TestWaiterLeavesAMinorityAlone(t *testing.T) {
	in(t, 3, func(w *world) {
		for _, n := range w.Nodes[1:] {
			w.put(mutex, n, time.Hour)
		}
		wt := w.wait(w.new().mutex().Lock)
		first := w.waiting(mutex, w.Nodes[1])[0]
		next := w.wait(w.new().mutex().Lock)
		time.Sleep(time.Second)
		if slices.Contains(w.waiting(mutex, w.Nodes[1]), first) {
			w.Error("the waiter has given a node back, and waits under the same id: a late release would remove its next grant")
		}
		calls := w.stats.Calls.Load()
		time.Sleep(10 * time.Second)
		if n := w.stats.Calls.Load() - calls; n > 200 {
			w.Errorf("two waiters have made %d calls in 10s, want 10 a second each at most", n)
		}
		for _, n := range w.Nodes[1:] {
			w.do(n, "DEL", "m")
		}
		lease := wt.within(maxPoll+near, "all nodes are free")
		if next.in() != nil {
			w.Error("the second one has the lock, too")
		}
		w.free(lease)
		w.free(next.within(near, "it is next"))
	})
}

// A mutex was passed on once, and is free since. Nobody is kept from it for the sake of other libraries.
func TestNoGapInAFreeLock(t *testing.T) {
	in(t, 1, func(w *world) {
		var asked atomic.Int64
		lease := w.take(w.new().mutex().Lock)
		next := w.wait(w.new().mutex().Lock)
		w.free(lease)
		w.free(next.within(near, "it is called"))
		time.Sleep(1200 * time.Millisecond)
		late := w.client(redlatch.Options{}, counting("acquire", &asked))
		if w.free(w.take(late.mutex().Lock)); asked.Load() != 1 {
			w.Errorf("the free mutex was asked for %d times, want once", asked.Load())
		}
	})
}

// Two processes want a mutex all the time, though now and then one is not back in line yet. Other libraries have a gap each second.
func TestOtherLibrariesGetTheLock(t *testing.T) {
	in(t, 1, func(w *world) {
		ctx, stop := context.WithCancel(w.Context())
		var grants atomic.Int64
		for range 2 {
			lock := w.new().mutex()
			go func() {
				for {
					lease, err := lock.Lock(ctx)
					if err != nil {
						return
					}
					away := grants.Add(1)%50 == 0
					time.Sleep(time.Millisecond)
					_ = lease.Release(w.Context())
					if away { // the other one releases with nobody in line
						time.Sleep(3 * time.Millisecond)
					}
				}
			}()
		}
		time.Sleep(time.Second)
		gaps, free := 0, 0
		for range 10_000 {
			if free++; w.do(w.Nodes[0], "EXISTS", "m") == 1 {
				free = 0
			} else if free == 4 {
				gaps++
			}
			time.Sleep(time.Millisecond)
		}
		stop()
		time.Sleep(2 * near)
		if gaps < 9 || gaps > 10 || grants.Load() < 1000 {
			w.Errorf("%d gaps of 4 ms or more in 10 s, while the processes had the lock %d times; want one each second", gaps, grants.Load())
		}
	})
}

// A client whose clock is an hour behind does not overtake the waiters.
func TestPlaceIsNotTheClientsClock(t *testing.T) {
	in(t, 3, func(w *world) {
		lease := w.take(w.client(patient).mutex().Lock)
		first, wrong := w.wait(w.client(patient).mutex().Lock), w.client(patient)
		wrong.Wall.Step(-time.Hour)
		late := w.wait(wrong.mutex().Lock)
		w.free(lease)
		w.free(first.within(near, "it came first"))
		w.free(late.within(near, "it is next"))
	})
}

// A node that has lost the hold lets one waiter after the other in, until the holder has put it back. The lines agree all the while, and
// nobody loses a place.
func TestOrderBesideANodeThatLacksTheHold(t *testing.T) {
	for _, k := range []kind{mutex, writer, reader} {
		for _, nodes := range []int{3, 5} {
			t.Run(fmt.Sprint(k.name, " on ", nodes), func(t *testing.T) {
				in(t, nodes, func(w *world) {
					lease := w.take(k.lock(w.new()).Lock)
					holder := w.holders(k, w.Nodes[0])
					var line []*waiter
					for range 5 {
						line = append(line, w.wait(k.next(w.new()).Lock))
					}
					var releases atomic.Int64
					line = append(line, w.wait(k.next(w.client(redlatch.Options{}, counting("release", &releases))).Lock))
					for _, n := range w.Nodes {
						w.do(n, "DEL", k.hold)
						time.Sleep(expiry)
						if got := w.holders(k, n); !slices.Equal(got, holder) {
							w.Fatalf("node %d has %q, want %q back", n.Index, got, holder)
						}
					}
					if releases.Load() == 0 {
						w.Error("the last waiter was never let in")
					}
					for i, wt := range line {
						w.free(lease)
						lease = wt.within(time.Second, fmt.Sprint("waiter ", i, " is next"))
					}
					w.free(lease)
				})
			})
		}
	}
}
