package virtual_test

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
)

// late delays the calls of a verb, as many as are left, on the way to a node, or on the way back.
type late struct {
	verb string
	node int // -1: to each
	by   time.Duration
	back bool
	left atomic.Int64
}

// tap puts l before a link.
func (l *late) tap(t *tap) {
	next := t.call
	t.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
		if verb != l.verb || l.node >= 0 && t.node.Index != l.node || l.left.Add(-1) < 0 {
			return next(verb, pass)
		}
		if l.back {
			defer time.Sleep(l.by)
		} else {
			time.Sleep(l.by)
		}
		return next(verb, pass)
	}
}

// A way is what takes a lock, and what the same process takes next; full keeps both out.
type way struct {
	name              string
	first, next, full func(c *client) redlatch.Locker
}

var ways = []way{
	{"mutex", asMutex, asMutex, asMutex},
	{"writer", asWriter, asWriter, asWriter},
	{"reader after writer", asWriter, asReader, asWriter},
	{"writer after reader", asReader, asWriter, asWriter},
	{"permit", asPermit, asPermit, asPermit},
}

// eachWay runs a test with each of them, on one node and on three.
func eachWay(t *testing.T, test func(w *world, by way)) {
	for _, by := range ways {
		t.Run(by.name, func(t *testing.T) {
			each(t, func(w *world) { test(w, by) })
		})
	}
}

// What an attempt had when its caller left is removed in the background. The next call of this process, which comes before the
// removal, waits for it a moment.
func TestUndoIsNotOthers(t *testing.T) {
	eachWay(t, func(w *world, by way) {
		undo := &late{verb: "release", node: -1, by: 2 * time.Millisecond}
		slow := &late{verb: "acquire", node: -1, by: 3 * time.Millisecond, back: true}
		c := w.client(redlatch.Options{}, undo.tap, slow.tap)
		undo.left.Store(100)
		slow.left.Store(int64(len(w.Nodes)))
		ctx, cancel := context.WithTimeout(w.Context(), 2500*time.Microsecond) // it has been served
		defer cancel()
		if _, err := by.first(c).Lock(ctx); !errors.Is(err, context.DeadlineExceeded) {
			w.Fatalf("got %v, want %v: the caller leaves while the call is under way", err, context.DeadlineExceeded)
		}
		lease, err := by.next(c).TryLock(w.Context())
		if err != nil {
			w.Fatalf("nobody else is there: %v", err)
		}
		if undo.left.Load() == 100 {
			w.Error("nothing was removed")
		}
		w.free(lease)
	})
}

// A waiter that leaves is taken out of the line in the background, and stops nobody of this process meanwhile.
func TestWithdrawalIsNotOthers(t *testing.T) {
	eachWay(t, func(w *world, by way) {
		held := w.take(by.full(w.new()).TryLock)
		withdrawal := &late{verb: "release", node: -1, by: 8 * time.Millisecond}
		c := w.client(redlatch.Options{}, withdrawal.tap)
		wt := w.wait(by.first(c).Lock)
		withdrawal.left.Store(100)
		wt.leave()
		if err := held.Release(w.Context()); err != nil {
			w.Fatal(err)
		}
		time.Sleep(2 * time.Millisecond)
		lease, err := by.next(c).TryLock(w.Context())
		if err != nil {
			w.Fatalf("nobody else is there: %v", err)
		}
		if withdrawal.left.Load() == 100 {
			w.Error("no ticket was withdrawn")
		}
		w.free(lease)
	})
}

// A release that returned at a majority is on its way to the other nodes: if one of the majority fails then, the next acquire
// needs a node that still has the hold.
func TestReleaseOnItsWayIsNotOthers(t *testing.T) {
	in(t, 3, func(w *world) {
		release := &late{verb: "release", node: 2, by: 5 * time.Millisecond}
		c := w.client(redlatch.Options{}, release.tap, func(t *tap) {
			next := t.call
			t.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
				if t.node.Index == 1 && verb == "acquire" && release.left.Load() < 100 && release.left.Load() > 0 {
					return nil, errors.New("connection refused")
				}
				return next(verb, pass)
			}
		})
		lease := w.take(c.mutex().TryLock)
		release.left.Store(100)
		if err := lease.Release(w.Context()); err != nil {
			w.Fatal(err)
		}
		if w.do(w.Nodes[2], "EXISTS", "m") != 1 || release.left.Load() != 99 {
			w.Fatal("the release has been served on node 2, where it is on its way")
		}
		lease, err := c.mutex().TryLock(w.Context())
		if err != nil {
			w.Fatalf("nobody else is there: %v", err)
		}
		w.free(lease)
	})
}

// While the removal is not confirmed for a second, a refusal says nothing of others: TryLock tells of the node, and Lock waits.
func TestRemovalThatIsNotConfirmed(t *testing.T) {
	for _, by := range ways {
		t.Run(by.name, func(t *testing.T) {
			in(t, 1, func(w *world) {
				release := &late{verb: "release", node: -1, by: 2 * time.Second}
				release.left.Store(100)
				c := w.client(redlatch.Options{}, release.tap)
				lease := w.take(by.first(c).TryLock)
				began := time.Now()
				go func() { _ = lease.Release(w.Context()) }()
				time.Sleep(near)
				_, err := by.next(c).TryLock(w.Context())
				var node *redlatch.NodeError
				if errors.Is(err, redlatch.ErrNotAcquired) || !errors.As(err, &node) {
					w.Fatalf("got %v, want a NodeError: nobody else is there, and the removal is on its way", err)
				}
				w.within(time.Second+10*near, time.Since(began), "TryLock")
				if lease, err = by.next(c).Lock(w.Context()); err != nil {
					w.Fatalf("Lock does not wait for the removal: %v", err)
				}
				release.left.Store(0)
				w.free(lease)
			})
		})
	}
}

// Once the removal is confirmed, a refusal means that others have the lock.
func TestOthersBesideRemains(t *testing.T) {
	for _, by := range ways {
		t.Run(by.name, func(t *testing.T) {
			in(t, 1, func(w *world) {
				release := &late{verb: "release", node: -1, by: 5 * time.Millisecond}
				c := w.client(redlatch.Options{}, release.tap)
				mine := w.take(by.full(c).TryLock)
				next := w.wait(by.full(w.new()).Lock)
				release.left.Store(1)
				go func() { _ = mine.Release(w.Context()) }()
				time.Sleep(time.Millisecond)
				w.refused(by.next(c).TryLock, "others wait")
				if release.left.Load() > 0 {
					w.Error("nothing was removed")
				}
				w.free(next.within(near, "nobody has it any more"))
			})
		})
	}
}

// Others have the lock on two nodes, and the refusal of the second one comes when the first has decided. Nothing is left there
// that the next attempt would have to wait for.
func TestLateRefusalLeavesNothing(t *testing.T) {
	in(t, 2, func(w *world) {
		c := w.new()
		c.Link(1).SetDelay(2*time.Millisecond, 2100*time.Microsecond)
		try := func() time.Duration {
			began := time.Now()
			if _, err := c.mutex().TryLock(w.Context()); !errors.Is(err, redlatch.ErrNotAcquired) {
				w.Errorf("got %v, want %v", err, redlatch.ErrNotAcquired)
			}
			return time.Since(began)
		}
		w.everywhere("SET", "m", "third holder", "PX", "60000") // whose number is higher than most
		try()                                                   // both nodes prove that they are two
		tries := 1                                              // an attempt whose number is higher than the holder's waits for all nodes
		for ; try() > 3*time.Millisecond && tries < 50; tries++ {
		}
		if tries == 50 {
			w.Fatal("the first node has never decided before the second could answer")
		}
		time.Sleep(100 * time.Millisecond)
		w.do(w.Nodes[0], "DEL", "m")
		w.within(500*time.Millisecond, try(), "a refusal by the second node, which another has,")
	})
}

// A call of an attempt comes late, when its caller has given the lock back. What it puts into the line does not stay.
func TestLateCallLeavesNothing(t *testing.T) {
	in(t, 3, func(w *world) {
		slow := &late{verb: "acquire", node: 2, by: 200 * time.Millisecond}
		slow.left.Store(1)
		w.put(mutex, w.Nodes[2], time.Minute)
		w.free(w.take(w.client(redlatch.Options{}, slow.tap).mutex().Lock))
		time.Sleep(time.Second)
		if line := w.waiting(mutex, w.Nodes[2]); len(line) > 0 || slow.left.Load() != 0 {
			w.Errorf("in line are %q, and %d calls were not late, want nobody", line, slow.left.Load())
		}
	})
}

// A packet of a TryLock is lost, and comes when the call is over and the lock is free. The call was sent again and refused, or has
// timed out. What the late one takes is given back soon, in few calls.
func TestLateCallOfAFailedTryLeavesNothing(t *testing.T) {
	for name, timeout := range map[string]time.Duration{"sent again": time.Second, "timed out": 50 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, func(w *world, k kind) {
				var lost, took, releases atomic.Int64
				c := w.client(redlatch.Options{}, func(tp *tap) {
					tp.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
						if verb != "acquire" || lost.Add(-1) < 0 {
							return pass()
						}
						time.AfterFunc(400*time.Millisecond, func() {
							if reply, err := pass(); err == nil {
								took.Add(reply[0])
							}
						})
						time.Sleep(timeout)
						return nil, os.ErrDeadlineExceeded
					}
				}, counting("release", &releases))
				c.HonoursCtx = false
				w.free(w.take(k.lock(c).TryLock))
				held := w.take(k.next(w.new()).TryLock)
				lost.Store(int64(len(w.Nodes)))
				if _, err := k.lock(c).TryLock(w.Context()); err == nil {
					w.Fatal("TryLock has got a lock that is held")
				}
				w.free(held)
				time.Sleep(time.Second)
				if took.Load() != int64(len(w.Nodes)) {
					w.Fatalf("%d late calls have taken the lock, want one on each node", took.Load())
				}
				w.free(w.take(k.next(w.new()).TryLock))
				time.Sleep(2 * expiry)
				if n := releases.Load(); n > 12*int64(len(w.Nodes)) {
					w.Errorf("%d releases were sent, want 12 to each node at most", n)
				}
			})
		})
	}
}

// One process that locks and unlocks one name on five nodes is in nobody's way, also if one of them is slow to remove a hold.
func TestAloneOnFiveNodes(t *testing.T) {
	in(t, 5, func(w *world) {
		release := &late{verb: "release", node: 0, by: 3 * time.Millisecond}
		release.left.Store(1 << 40)
		lock := w.client(redlatch.Options{}, release.tap).mutex()
		const pairs = 200
		w.free(w.take(lock.Lock))
		began := time.Now()
		for range pairs {
			lease, err := lock.Lock(w.Context())
			if err != nil {
				w.Fatal(err)
			}
			if err := lease.Release(w.Context()); err != nil {
				w.Fatal(err)
			}
		}
		w.within(6*time.Millisecond, time.Since(began)/pairs, "a pair")
	})
}
