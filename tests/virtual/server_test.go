package virtual_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/tests/sim"
)

// trouble begins a trouble on all nodes; what it returns ends it.
func (w *world) trouble(f sim.Fault) (over func()) {
	for _, n := range w.Nodes {
		n.Trouble(f)
	}
	return func() {
		for _, n := range w.Nodes {
			n.Relieve(f)
		}
	}
}

// Memory is full. A lease lives on and can be given back. Waiters keep their places, are called, and take the lock:
// that frees their tickets, and the room of the last hold is free.
func TestHoldersAndWaitersNeedNoMemory(t *testing.T) {
	for _, ends := range []string{"released", "deleted"} {
		t.Run(ends, func(t *testing.T) {
			eachKind(t, func(w *world, k kind) {
				lease := w.take(k.lock(w.client(patient)).Lock)
				leaver, next, last := w.wait(k.next(w.client(patient)).Lock), w.wait(k.next(w.new()).Lock), w.wait(k.next(w.new()).Lock)
				over := w.trouble(sim.OutOfMemory)
				time.Sleep(3 * expiry)
				w.held(lease, "an extension needs no memory")
				leaver.leave()
				time.Sleep(near)
				if ends == "deleted" {
					w.everywhere("DEL", k.hold) // so nobody is called
				} else {
					w.free(lease)
				}
				w.free(next.within(time.Second, "it is the first"))
				w.free(last.within(near, "it is next"))
				if n := w.stats.Faults(sim.OutOfMemory); n != 0 {
					w.Errorf("%d nodes have refused something, want none", n)
				}
				_ = lease.Release(w.Context())

				before := w.keys(w.Nodes[0])
				var node *redlatch.NodeError
				if got, err := k.lock(w.new()).TryLock(w.Context()); !errors.As(err, &node) || !strings.Contains(err.Error(), "OOM") {
					w.Errorf("a newcomer got %v, %v, want a node's OOM", got, err)
				}
				time.Sleep(near)
				ofProbes := func(key string) bool { return strings.HasPrefix(key, "probe:") }
				if after := slices.DeleteFunc(w.keys(w.Nodes[0]), ofProbes); !slices.Equal(slices.DeleteFunc(before, ofProbes), after) {
					w.Errorf("a newcomer that was refused for want of memory left %q, want %q", after, before)
				}
				over()
			})
		})
	}
}

// A missing token is written back even if no TTL has to be raised, as in the millisecond of the grant.
func TestWriteBackNeedsNoMemory(t *testing.T) {
	in(t, 3, func(w *world) {
		w.untidy = true // the counter stays for an hour
		var written atomic.Int32
		ahead := time.Now().Add(time.Hour).UnixMicro()
		w.do(w.Nodes[0], "ZADD", mutex.line, fmt.Sprint(ahead), "token")
		w.do(w.Nodes[0], "PEXPIRE", mutex.line, "600000")
		c := w.client(redlatch.Options{}, func(tp *tap) {
			tp.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
				if verb == "extend" {
					tp.node.Trouble(sim.OutOfMemory)
					defer tp.node.Relieve(sim.OutOfMemory)
					w.do(tp.node, "PEXPIRE", "m", "60000")
				}
				reply, err := pass()
				if verb == "extend" && err == nil {
					written.Add(1)
				}
				return reply, err
			}
		})
		c.Link(1).SetDelay(near, 2*near) // so nodes 0 and 2 are the majority
		lease := w.take(c.mutex().TryLock)
		if n := written.Load(); lease.Token() <= ahead || n == 0 {
			w.Errorf("got the token %d after %d write-backs, want one above %d", lease.Token(), n, ahead)
		}
		w.free(lease)
	})
}

// failing counts the calls that fail.
func failing(count *atomic.Int32) func(*tap) {
	return func(tp *tap) {
		tp.call = func(_ string, pass func() ([]int64, error)) ([]int64, error) {
			reply, err := pass()
			if err != nil {
				count.Add(1)
			}
			return reply, err
		}
	}
}

// A lease lives while its slot is moved to another server of a cluster, and can be given back. A release may be refused once
// on each node, since it names a key that need not exist. A new lock is refused, and leaves nothing to be removed again and
// again.
func TestHoldsInASlotThatIsMoved(t *testing.T) {
	for name, opts := range map[string]redlatch.Options{"plain": {}, "guarded": {RestartGuard: expiry + time.Second}} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, func(w *world, k kind) {
				time.Sleep(time.Minute) // the guard
				var refused atomic.Int32
				lock := k.lock(w.client(opts, failing(&refused)))
				lease := w.take(lock.Lock)
				over := w.trouble(sim.SlotOpen)
				time.Sleep(3 * expiry)
				w.held(lease, "all keys of an extension are there")
				if n := refused.Load(); n != 0 {
					w.Errorf("%d calls were refused, want none", n)
				}
				w.free(lease)
				for _, n := range w.Nodes {
					if w.do(n, "EXISTS", k.hold) != 0 {
						w.Errorf("node %d still has the hold", n.Index)
					}
				}
				if got, most := int(refused.Load()), len(w.Nodes); got > most {
					w.Errorf("%d calls were refused, want %d at most", got, most)
				}

				refused.Store(0)
				var node *redlatch.NodeError
				if _, err := lock.TryLock(w.Context()); !errors.As(err, &node) {
					w.Errorf("got %v, want a node's error", err)
				}
				time.Sleep(10 * time.Second)
				if got, want := int(refused.Load()), 2*len(w.Nodes); got != want {
					w.Errorf("%d calls were refused, want %d: an acquire and a release for each node", got, want)
				}
				over()
				lease = w.take(lock.Lock)
				if k.name == "permit" && lease.Slot() != 0 {
					w.Errorf("got the slot %d, want the one that was given back, 0", lease.Slot())
				}
				w.free(lease)
			})
		})
	}
}

// A lease is given back when the line has moved already, so nobody is called. Those in line find out by themselves.
func TestReleaseInASlotThatIsMovedCallsNobody(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		var refused atomic.Int32
		lease := w.take(k.lock(w.client(redlatch.Options{}, failing(&refused))).Lock)
		wt := w.wait(k.next(w.new()).Lock)
		over := w.trouble(sim.SlotOpen)
		w.everywhere("DEL", k.line)
		w.free(lease)
		if refused.Load() == 0 {
			w.Error("no call was refused: the release had all its keys")
		}
		over()
		w.free(wt.within(2*time.Second, "it asks by itself"))
	})
}

// The server evicts the line, and with it the highest token. The next token is higher all the same, an extension puts the
// counter back, and the waiters join the line again.
func TestEvictedLine(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		evict := func() {
			w.Helper()
			if n := w.do(w.Nodes[0], "DEL", k.line); n != 1 {
				w.Fatalf("there is no %s, only %q", k.line, w.keys(w.Nodes[0]))
			}
		}
		lease := w.take(k.lock(w.new()).Lock)
		if k.name != "reader" { // which has no token
			evict()
			time.Sleep(cadence + near)
			w.held(lease, "its hold is there")
			if w.do(w.Nodes[0], "ZSCORE", k.line, "token") == nil {
				w.Error("an extension has not put the counter back")
			}
			evict()
			w.free(lease)
			next := w.take(k.lock(w.new()).Lock)
			if next.Token() <= lease.Token() {
				w.Errorf("got the token %d after %d", next.Token(), lease.Token())
			}
			lease = next
		}
		var line []*waiter
		for range 3 {
			line = append(line, w.wait(k.next(w.new()).Lock))
		}
		evict()
		time.Sleep(5 * maxPoll)
		if n := len(w.waiting(k, w.Nodes[0])); n != 3 {
			w.Errorf("%d stand in line again, want 3", n)
		}
		w.everywhere("DEL", k.line)
		w.free(lease)
		for range 3 {
			lease, line = w.first(line, 5*maxPoll, "they ask by themselves")
			w.free(lease)
		}
	})
}

// If another program has its data at one of a lock's keys, the error names all of them, with what the lock keeps there:
// deleting the wrong one lets a second holder in.
func TestWrongTypeNamesTheKeys(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		n := w.Nodes[0]
		lease := w.take(k.lock(w.new()).Lock)
		wt := w.wait(k.next(w.new()).Lock)
		kept := []string{fmt.Sprintf("%q %s", k.hold, w.do(n, "TYPE", k.hold)), fmt.Sprintf("%q %s", k.line, w.do(n, "TYPE", k.line))}
		w.free(lease)
		w.free(wt.within(near, "it is next"))
		w.everywhere("DEL", k.line)
		w.everywhere("LPUSH", k.line, "another's")
		_, err := k.lock(w.new()).TryLock(w.Context())
		for _, key := range kept {
			if err == nil || !strings.Contains(err.Error(), key) {
				w.Errorf("got %v, want %s in it", err, key)
			}
		}
		time.Sleep(near)
		w.everywhere("DEL", k.line)
	})
}

// without makes a node refuse connections while away is true.
func without(node int, away *atomic.Bool) func(*tap) {
	return func(tp *tap) {
		tp.call = func(_ string, pass func() ([]int64, error)) ([]int64, error) {
			if tp.node.Index == node && away.Load() {
				return nil, errors.New("connection refused")
			}
			return pass()
		}
	}
}

// A node that comes back makes the others prove once more that they are other servers. The leases go on meanwhile, though
// those have no memory left.
func TestVerificationNeedsNoMemory(t *testing.T) {
	in(t, 3, func(w *world) {
		var away, full atomic.Bool
		var proved atomic.Int32
		away.Store(true)
		c := w.client(redlatch.Options{}, without(2, &away), func(tp *tap) {
			next := tp.call
			tp.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
				reply, err := next(verb, pass)
				if verb == "probe" && err == nil && full.Load() && tp.node.Index < 2 {
					proved.Add(1)
				}
				return reply, err
			}
		})
		lease := w.take(c.mutex().Lock)
		time.Sleep(2 * time.Minute) // the marks have faded
		w.Nodes[0].Trouble(sim.OutOfMemory)
		w.Nodes[1].Trouble(sim.OutOfMemory)
		full.Store(true)
		away.Store(false)
		time.Sleep(3 * expiry)
		w.held(lease, "a mark needs no memory")
		if proved.Load() < 2 {
			w.Errorf("%d nodes have proved it, want two", proved.Load())
		}
		w.free(lease)
	})
}

// A mark that was written too long ago may have met none of the others.
func TestLateVerificationDoesNotCount(t *testing.T) {
	in(t, 3, func(w *world) {
		w.untidy = true // a line stays for twice Expiry
		c := w.client(redlatch.Options{Expiry: 10 * time.Minute}, func(tp *tap) {
			tp.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
				if verb == "probe" {
					time.Sleep(51 * time.Second)
				}
				return pass()
			}
		})
		if _, err := c.mutex().Lock(w.Context()); err == nil || !strings.Contains(err.Error(), "the probe took too long") {
			w.Errorf("got %v, want no node verified", err)
		}
	})
}

// A mark on which the others rely once more stays for as long as a new one.
func TestMarkStaysWhereItIsProvedAgain(t *testing.T) {
	in(t, 3, func(w *world) {
		var away atomic.Bool
		away.Store(true)
		c := w.client(redlatch.Options{ExtensionCadence: time.Second}, without(2, &away))
		lease := w.take(c.mutex().Lock)
		time.Sleep(52 * time.Second) // not to be relied on any more, but still there
		away.Store(false)
		time.Sleep(6 * time.Second) // the pause between two tries is an eighth of what is left
		marks := 0
		for _, n := range w.Nodes {
			for _, key := range w.keys(n) {
				if left := w.do(n, "PTTL", key).(int); strings.HasPrefix(key, "probe:") {
					if marks++; left < 50_000 {
						w.Errorf("node %d: the mark stays for %v ms, want a minute: the others rely on it", n.Index, left)
					}
				}
			}
		}
		if marks != 3 {
			w.Errorf("there are %d marks, want one on each node", marks)
		}
		w.free(lease)
	})
}

// inDatabase gives a client a database of its own on each node. Once a test has such a client, all need to be.
func inDatabase(db int) func(*tap) {
	return func(tp *tap) {
		tp.edit = func(source string) string { return fmt.Sprintf("redis.call('SELECT', '%d')\n", db) + source }
	}
}

// Three clients of one server, each in a database of its own, are not three nodes.
func TestDatabasesAreOneServer(t *testing.T) {
	in(t, 1, func(w *world) {
		c := w.listed(redlatch.Options{}, func(nodes []core.Scripter) []core.Scripter {
			for db := range 3 {
				node := *nodes[0].(*tap)
				inDatabase(db)(&node)
				nodes = append(nodes, &node)
			}
			return nodes[1:]
		}, inDatabase(0))
		if _, err := c.mutex().TryLock(w.Context()); !errors.Is(err, redlatch.ErrInvalid) {
			w.Errorf("got %v, want %v: the nodes are one server", err, redlatch.ErrInvalid)
		}
		w.do(w.Nodes[0], "FLUSHALL")
	})
}
