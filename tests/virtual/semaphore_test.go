package virtual_test

import (
	"testing"
	"time"

	"github.com/redlatch/redlatch"
)

func (w *world) available(c *client, limit, want int, why string) {
	w.Helper()
	got, err := c.semaphore(limit).Available(w.Context())
	if err != nil || got != want {
		w.Errorf("got %d, %v available, want %d: %s", got, err, want, why)
	}
}

func TestSemaphoreCounts(t *testing.T) {
	in(t, 1, func(w *world) {
		a, b := w.new(), w.new()
		var leases []*redlatch.Lease
		tokens := map[int64]bool{}
		for i := range 5 {
			c := []*client{a, b}[i%2]
			w.available(c, 5, 5-i, "permits are free")
			l := w.take(c.semaphore(5).TryAcquire)
			if tokens[l.Token()] || l.Slot() != i {
				w.Errorf("got the token %d and the slot %d, want a new token, and the lowest free slot, %d", l.Token(), l.Slot(), i)
			}
			tokens[l.Token()] = true
			leases = append(leases, l)
		}
		w.refused(a.semaphore(5).TryAcquire, "all permits are held")
		time.Sleep(2 * expiry)
		w.available(a, 5, 0, "all permits are extended")
		w.free(leases[2])
		leases[2] = w.take(b.semaphore(5).TryAcquire)
		if slot := leases[2].Slot(); slot != 2 {
			w.Errorf("got the slot %d, want the free one, 2", slot)
		}
		w.free(leases...)
		w.available(a, 5, 5, "all were released")
	})
}

// A permit that is held for a time at least keeps its slot when it was released before.
func TestReservedPermitKeepsItsSlot(t *testing.T) {
	in(t, 1, func(w *world) {
		c := w.new()
		early := w.take(redlatch.HoldAtLeast(c.semaphore(2).Locker(), time.Second).Lock)
		w.free(early)
		next := w.take(c.semaphore(2).TryAcquire)
		if early.Slot() != 0 || next.Slot() != 1 {
			w.Errorf("got the slots %d and %d, want 0 and 1", early.Slot(), next.Slot())
		}
		w.free(next)
	})
}

// The next call drops all permits that have ended, at once.
func TestEndedPermitsAreDroppedTogether(t *testing.T) {
	in(t, 1, func(w *world) {
		dead, live := w.new(), w.new()
		for range 200 {
			if _, err := dead.semaphore(201).TryAcquire(w.Context()); err != nil {
				w.Fatal(err)
			}
		}
		dead.Kill()
		time.Sleep(10 * time.Second)
		lease := w.take(live.semaphore(201).TryAcquire) // keeps the key
		w.available(live, 201, 0, "the leases of the dead have not ended")
		time.Sleep(expiry - 10*time.Second)
		w.available(live, 201, 200, "the leases of the dead have ended")
		w.free(lease)
	})
}

// A deployment changes the limit while permits are out: each counts against the limit of the caller that asks. A waiter
// under the lower limit has its turn when fewer are held.
func TestLimitMayChange(t *testing.T) {
	in(t, 1, func(w *world) {
		old, young := w.new(), w.new()
		first, second := w.take(old.semaphore(2).Acquire), w.take(old.semaphore(2).Acquire)
		w.refused(old.semaphore(2).TryAcquire, "two are held")
		w.available(young, 3, 1, "one more than before")
		third := w.take(young.semaphore(3).TryAcquire)
		if third.Slot() != 2 {
			w.Errorf("got the slot %d, want 2", third.Slot())
		}
		waiter := w.wait(old.semaphore(2).Acquire)
		w.free(first)
		if waiter.in() != nil {
			w.Error("three are held, of whom one wants two at most")
		}
		w.free(second)
		w.free(waiter.within(near, "one is held"), third)
	})
}

// A repeated acquire: between its two runs another permit was granted.
func TestRepeatedAcquireHasATokenOfItsOwn(t *testing.T) {
	in(t, 1, func(w *world) {
		other := w.new()
		var between *redlatch.Lease
		lease := w.take(w.client(redlatch.Options{}, func(tp *tap) {
			tp.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
				if verb == "acquire" {
					_, _ = pass()
					between = w.take(other.semaphore(2).TryAcquire)
				}
				return pass()
			}
		}).semaphore(2).TryAcquire)
		if lease.Token() == between.Token() || lease.Slot() == between.Slot() {
			w.Errorf("two live permits have the tokens %d and %d, the slots %d and %d", lease.Token(), between.Token(), lease.Slot(), between.Slot())
		}
		w.available(other, 2, 0, "two are held")
		w.free(lease, between)
	})
}

// Permits, and readers, end by the server's clock, whatever the clients' clocks show: a client whose clock is off neither
// takes what is held nor keeps it for longer (13 in docs/peers.md).
func TestPeer13ClientAheadTakesNoHeldPermit(t *testing.T) {
	for _, off := range []time.Duration{-50 * time.Hour, -time.Hour, 31 * time.Second, 50 * time.Hour} {
		t.Run(off.String(), func(t *testing.T) {
			in(t, 1, func(w *world) {
				wrong, live := w.new(), w.new()
				wrong.Wall.Step(off)
				first := w.take(live.semaphore(1).Acquire)
				w.refused(wrong.semaphore(1).TryAcquire, "it is held")
				w.free(first)
				second := w.take(wrong.semaphore(1).Acquire)
				w.take(wrong.rw().RLock)
				wrong.Kill()
				time.Sleep(expiry - time.Second)
				w.refused(live.semaphore(1).TryAcquire, "the lease of the dead has not ended")
				w.refused(live.rw().TryLock, "the lease of the dead has not ended")
				time.Sleep(time.Second)
				third := w.take(live.semaphore(1).TryAcquire)
				if second.Token() <= first.Token() || third.Token() <= second.Token() {
					w.Errorf("got the tokens %d, %d and %d", first.Token(), second.Token(), third.Token())
				}
				if ahead := time.Until(time.UnixMicro(third.Token())); ahead > 2*time.Second {
					w.Errorf("the token is %v ahead of the server's clock", ahead)
				}
				w.free(third, w.take(live.rw().TryLock))
			})
		})
	}
}

// A machine that has slept reads its grant when the permit has ended, and asks again. It has the slot of the new grant.
func TestSlotOfALateGrant(t *testing.T) {
	in(t, 1, func(w *world) {
		other, c := w.new(), w.new()
		first := w.take(other.semaphore(2).Acquire)
		w.free(w.take(c.semaphore(2).Acquire)) // the node knows the scripts
		c.Link(0).SetDelay(40*time.Millisecond, 40*time.Millisecond+1)
		taken := make(chan *redlatch.Lease, 1)
		go func() {
			lease, _ := c.semaphore(2).Acquire(w.Context())
			taken <- lease
		}()
		time.Sleep(41 * time.Millisecond)
		late := texts(w.do(w.Nodes[0], "ZRANGEBYSCORE", "{m}:permits:line", "1", "1"))
		if len(late) != 1 {
			w.Fatalf("slot 1 is of %q, want it granted", late)
		}
		c.Step(time.Hour)
		w.everywhere("ZADD", "m", "1", late[0]) // it has ended
		second := w.take(other.semaphore(2).Acquire)
		w.free(first)
		lease := <-taken
		if lease == nil {
			w.Fatal("got no permit")
		}
		if lease.Slot() != 0 || second.Slot() != 1 {
			w.Errorf("got the slots %d and %d, want 0 and 1", lease.Slot(), second.Slot())
		}
		w.free(lease, second)
	})
}
