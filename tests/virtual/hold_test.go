package virtual_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/tests/sim"
)

func TestHoldExcludes(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		a, b := w.new(), w.new()
		lease := w.take(k.lock(a).Lock)
		for range 10 {
			w.refused(k.next(b).TryLock, "another client has it")
			w.refused(k.next(a).TryLock, "the same client has it")
			time.Sleep(expiry)
		}
		w.held(lease, "it has been extended")
		w.free(lease)
		w.free(w.take(k.next(b).TryLock))
	})
}

// When a node hears of a release, the lease has ended.
func TestLeaseEndsBeforeItsRelease(t *testing.T) {
	each(t, func(w *world) {
		var lease *redlatch.Lease
		var released atomic.Int32
		lease = w.take(w.client(redlatch.Options{}, func(tp *tap) {
			tp.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
				if verb == "release" {
					released.Add(1)
					if lease.Context().Err() == nil {
						w.Error("the lease has not ended")
					}
				}
				return pass()
			}
		}).mutex().Lock)
		w.free(lease)
		if released.Load() == 0 {
			w.Error("nothing was released")
		}
	})
}

// The holder's machine was suspended, so its wall clock alone has moved on. The holder is told within a second, though nobody looks
// at the lease.
func TestSuspendedHolderIsTold(t *testing.T) {
	in(t, 1, func(w *world) {
		c := w.new()
		lost := w.take(c.mutex().Lock).Lost()
		time.Sleep(time.Second)
		c.Step(time.Hour)
		time.Sleep(time.Second + near)
		if !closed(lost) {
			w.Error("the holder does not know that others may have the lock")
		}
	})
}

// Goroutines of one process pass a lock on while MinValidity is left of its time.
func TestPassedOnWithMinValidity(t *testing.T) {
	in(t, 1, func(w *world) {
		const least = 960 * time.Millisecond // of which a lease of 1 s has 28 ms more
		lock, passed := w.client(redlatch.Options{Expiry: time.Second, MinValidity: least}).mutex(), 0
		var last *redlatch.Lease
		done := make(chan struct{})
		for range 20 {
			go func() {
				defer func() { done <- struct{}{} }()
				lease, err := lock.Lock(w.Context())
				if err != nil {
					w.Error(err)
					return
				}
				if left := time.Until(lease.ValidUntil()); left < least {
					w.Errorf("a lease begins with %v, want %v", left, least)
				}
				if last != nil && last.Token()+1 == lease.Token() {
					passed++
				}
				last = lease
				time.Sleep(near)
				_ = lease.Release(w.Context())
			}()
		}
		for range 20 {
			<-done
		}
		if passed < 5 {
			w.Errorf("the lock was passed on %d times, want that often", passed)
		}
	})
}

// A holder that died keeps the lock for an Expiry, whether its nodes restart with their data meanwhile or not.
func TestHoldsTTLIsTheExpiry(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		dead, live := w.new(), k.next(w.new())
		w.take(k.lock(dead).Lock)
		dead.Kill()
		for range 2 {
			time.Sleep(expiry/2 - 2*near)
			w.refused(live.TryLock, "the dead holder's lease has not ended")
			for _, n := range w.Nodes {
				if err := n.Crash(sim.KeepAll); err != nil {
					w.Fatal(err)
				}
				n.Restart(0)
			}
		}
		time.Sleep(3 * near)
		w.free(w.take(live.TryLock))
	})
}

// A hold that another program has put in the place of a lease is neither prolonged nor removed.
func TestForeignHoldIsNotTouched(t *testing.T) {
	each(t, func(w *world) {
		lease := w.take(w.new().mutex().Lock)
		foreign := w.holders(mutex, w.Nodes[0])[0] + "2" // worker-12 is not worker-1
		w.everywhere("SET", "m", foreign, "PX", "60000")
		time.Sleep(cadence + near)
		w.lost(lease, "another has the lock")
		_ = lease.Release(w.Context())
		time.Sleep(near)
		for _, n := range w.Nodes {
			if owner, left := w.do(n, "GET", "m"), w.do(n, "PTTL", "m").(int); owner != foreign || left > 60_000-int(cadence.Milliseconds()) {
				w.Errorf("the hold is %v's for another %d ms, want the foreign one as it was", owner, left)
			}
		}
	})
}

// Another program may hold the lock, with an end or without. The first in line waits for it, and keeps its place.
func TestForeignHoldIsWaitedFor(t *testing.T) {
	each(t, func(w *world) {
		w.everywhere("SET", "m", "another program")
		first, second := w.wait(w.new().mutex().Lock), w.wait(w.new().mutex().Lock)
		time.Sleep(time.Minute)
		w.everywhere("DEL", "m")
		w.free(first.within(maxPoll+near, "it asks by itself"))
		w.free(second.within(near, "it is next"))

		w.everywhere("SET", "m", "another program", "PX", "4000")
		first, second = w.wait(w.new().mutex().Lock), w.wait(w.new().mutex().Lock)
		time.Sleep(4*time.Second - 3*near)
		if first.in() != nil || second.in() != nil {
			w.Error("the foreign hold has not ended")
		}
		w.free(first.within(4*near, "it knows when the foreign hold ends")) // and the mutex may rest
		w.free(second.within(near, "it is next"))
	})
}

// If the only node loses a hold, the lease is lost: others may have had the lock since.
func TestExtendNeverCreates(t *testing.T) {
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) {
			in(t, 1, func(w *world) {
				lease := w.take(k.lock(w.new()).Lock)
				w.do(w.Nodes[0], "DEL", k.hold)
				time.Sleep(cadence + near)
				w.lost(lease, "its hold was gone for a while")
				w.free(w.take(k.next(w.new()).Lock))
			})
		})
	}
}

// If one node of three loses a hold, it gets the hold back, with the time that the others have.
func TestRepairPutsBackWhatIsFree(t *testing.T) {
	for _, k := range kinds[:3] {
		t.Run(k.name, func(t *testing.T) {
			in(t, 3, func(w *world) {
				lease := w.take(k.lock(w.new()).Lock)
				w.do(w.Nodes[0], "DEL", k.hold)
				time.Sleep(time.Minute)
				w.held(lease, "a majority has it")
				var ends []int // in ms from now
				for _, n := range w.Nodes {
					ends = append(ends, w.do(n, "PTTL", k.hold).(int))
				}
				if slices.Min(ends) < 0 || slices.Max(ends)-slices.Min(ends) > 500 {
					t.Errorf("the nodes end the hold in %v ms, want all at about the same time", ends)
				}
				w.free(lease)
			})
		})
	}
}

// Somebody else takes the place before a hold is put back: the two never stand there together.
func TestRepairSparesOthers(t *testing.T) {
	for _, k := range kinds[:3] {
		t.Run(k.name, func(t *testing.T) {
			in(t, 3, func(w *world) {
				other := map[string]kind{"mutex": mutex, "writer": reader, "reader": writer}[k.name]
				var repairs atomic.Int32
				lease := w.take(k.lock(w.client(redlatch.Options{}, func(tp *tap) {
					tp.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
						if verb == "repair" {
							repairs.Add(1)
							w.put(other, tp.node, time.Minute)
						}
						return pass()
					}
				})).Lock)
				w.do(w.Nodes[1], "DEL", k.hold)
				time.Sleep(cadence + near)
				if got := w.holders(other, w.Nodes[1]); !slices.Equal(got, []string{"gone"}) || repairs.Load() == 0 {
					w.Errorf("%q have the lock after %d repairs, want the other one alone", got, repairs.Load())
				}
				w.held(lease, "a majority has it")
				w.free(lease)
			})
		})
	}
}

// A client that sends a script again after it has run.
func TestSecondDelivery(t *testing.T) {
	for _, verb := range []string{"acquire", "extend", "repair", "release"} {
		t.Run(verb, func(t *testing.T) {
			in(t, 3, func(w *world) {
				var again atomic.Int32
				a := w.client(redlatch.Options{}, func(tp *tap) {
					tp.call = func(v string, pass func() ([]int64, error)) ([]int64, error) {
						if v == verb {
							again.Add(1)
							_, _ = pass()
							time.Sleep(50 * time.Millisecond)
						}
						return pass()
					}
				}).mutex()
				var last int64
				for range 3 {
					lease := w.take(a.Lock)
					if lease.Token() <= last {
						w.Errorf("got the token %d after %d", lease.Token(), last)
					}
					last = lease.Token()
					w.do(w.Nodes[2], "DEL", "m")
					time.Sleep(2 * expiry)
					w.held(lease, "every script was answered")
					w.free(lease)
				}
				if again.Load() == 0 {
					w.Errorf("no %s was delivered twice", verb)
				}
				w.free(w.take(w.new().mutex().TryLock))
			})
		})
	}
}

// An operator deletes the key of a lock that is held: the next one has the lock at once, and the old holder is told at
// its next extension, so that two hold for up to a cadence.
func TestForcedUnlock(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		old := w.take(k.lock(w.new()).Lock)
		waiter := w.wait(k.next(w.new()).Lock)
		time.Sleep(cadence / 2) // the middle between two extensions
		forced := time.Now()
		w.everywhere("DEL", k.hold)
		next := waiter.within(time.Second, "the key has been deleted")
		w.held(old, "its holder is told at its next extension, and there has been none")
		<-old.Lost()
		if took := time.Since(forced); took < cadence/5 || took > cadence { // the first extension is up to a quarter of a cadence early
			w.Errorf("two held for %v, want the rest of a cadence of %v", took, cadence)
		}
		w.lost(old, "its key has been deleted")
		w.held(next, "it came after the deletion")
		w.free(next)
	})
}

// An operator puts another value in the place of the holder's, for one Expiry: the holder is told at its next extension,
// and nobody else comes before the value has ended.
func TestForcedUnlockWithoutTwoHolders(t *testing.T) {
	each(t, func(w *world) {
		set := []string{"SET", "m", "operator", "XX", "PX", "30000"}
		w.everywhere(set...) // nobody holds: nothing happens
		old := w.take(w.new().mutex().Lock)
		waiter := w.wait(w.new().mutex().Lock)
		time.Sleep(cadence / 2)
		w.everywhere(set...)
		<-old.Lost()
		if waiter.in() != nil {
			w.Error("two hold")
		}
		next := waiter.within(expiry, "the operator's value has ended")
		if next.Token() <= old.Token() {
			w.Errorf("token %d came after %d", next.Token(), old.Token())
		}
		w.free(next)
	})
}

// A holder that hangs is extended for ever. If it works under a deadline of its own, it lets go when it looks; a timer that
// releases lets go also for a holder that does not look.
func TestHolderThatHangs(t *testing.T) {
	in(t, 1, func(w *world) {
		a, b := w.new(), w.new()
		lease := w.take(a.mutex().Lock) // and it does nothing
		time.Sleep(1000 * expiry)
		w.held(lease, "nothing ends it")
		w.refused(b.mutex().TryLock, "the holder hangs")
		w.free(lease)

		ctx, cancel := context.WithTimeout(w.Context(), 2*expiry)
		defer cancel()
		err := redlatch.Do(ctx, a.mutex(), func(ctx context.Context) error {
			<-ctx.Done()
			return context.Cause(ctx)
		})
		if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, redlatch.ErrLost) {
			w.Errorf("got %v, want that the work's deadline has passed", err)
		}
		w.free(w.take(b.mutex().TryLock))

		lease = w.take(a.mutex().Lock)
		time.AfterFunc(2*expiry, func() { _ = lease.Release(context.Background()) })
		next := w.wait(b.mutex().Lock).within(2*expiry+time.Second, "the timer has released the lock")
		if cause := context.Cause(lease.Context()); !errors.Is(cause, redlatch.ErrReleased) {
			w.Errorf("the work's context ended with %v, want %v", cause, redlatch.ErrReleased)
		}
		w.free(next)
	})
}

// If the function of Do returns the cause for which its context ended, that is the whole error of Do.
func TestDoTellsALossOnce(t *testing.T) {
	in(t, 1, func(w *world) {
		c := w.new()
		for what, wrap := range map[string]func(error) error{
			"the cause":     func(err error) error { return err },
			"what wraps it": func(err error) error { return fmt.Errorf("fn's: %w", err) },
			"nil":           func(error) error { return nil },
		} {
			err := redlatch.Do(w.Context(), c.mutex(), func(ctx context.Context) error {
				w.do(w.Nodes[0], "DEL", "m")
				<-ctx.Done()
				return wrap(context.Cause(ctx))
			})
			if !errors.Is(err, redlatch.ErrLost) || strings.Contains(err.Error(), "\n") {
				w.Errorf("fn returns %s: got %q, want that the lease was lost, once", what, err)
			}
		}
	})
}

// A lock that several may have at a time elects nobody.
func TestElectionOfSeveral(t *testing.T) {
	in(t, 1, func(w *world) {
		c := w.new()
		for _, l := range []redlatch.Locker{c.rw().RLocker(), c.semaphore(2).Locker()} {
			err := election.Run(w.Context(), l, func(context.Context) error { return errors.New("it leads") })
			if !errors.Is(err, redlatch.ErrInvalid) {
				t.Errorf("%T: got %v, want %v", l, err, redlatch.ErrInvalid)
			}
		}
	})
}

// A leader dies, five times. There are never two, and the next one leads after an Expiry and a hand-over.
func TestElection(t *testing.T) {
	each(t, func(w *world) {
		type term struct {
			by    *client
			lease *redlatch.Lease
		}
		terms := make(chan term)
		ctx, end := context.WithCancel(w.Context())
		defer time.Sleep(near)
		defer end()
		stand := func() {
			c := w.new()
			go func() {
				err := election.Run(ctx, c.mutex(), func(ctx context.Context) error {
					lease, _ := redlatch.FromContext(ctx)
					terms <- term{c, lease}
					<-ctx.Done()
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			}()
		}
		stand()
		stand()
		for range 5 {
			leader := <-terms
			time.Sleep(time.Minute)
			select {
			case other := <-terms:
				t.Fatalf("%v leads beside %v", other.lease.Token(), leader.lease.Token())
			default:
			}
			w.held(leader.lease, "it has died of nothing so far")
			leader.by.Kill()
			killed := time.Now()
			stand()
			next := <-terms
			w.within(expiry+near, time.Since(killed), "the election of the next leader")
			if leader.lease.Context().Err() == nil {
				t.Error("two leaders have live contexts")
			}
			go func() { terms <- next }()
		}
		last := <-terms
		w.held(last.lease, "it leads")
	})
}

// So many calls of one server of a cluster are still without an answer that the node is not asked any more. What is held at the
// other servers is extended all the same.
func TestExtendedBesideAbandonedCalls(t *testing.T) {
	in(t, 1, func(w *world) {
		w.untidy = true
		var hung atomic.Int64
		c := w.client(redlatch.Options{Expiry: 3 * time.Second}, func(tp *tap) {
			tp.call = func(verb string, pass func() ([]int64, error)) ([]int64, error) {
				if verb != "extend" && hung.Load() >= 0 {
					hung.Add(1)
					time.Sleep(time.Minute)
				}
				return pass()
			}
		})
		hung.Store(-1)
		lease := w.take(c.mutex().TryLock)
		hung.Store(0)
		var calls sync.WaitGroup
		for i := range 100 {
			calls.Go(func() { _, _ = c.Mutex(fmt.Sprint(i)).TryLock(w.Context()) })
		}
		calls.Wait()
		if hung.Load() < 64 {
			w.Fatalf("%d calls hang, want more", hung.Load())
		}
		time.Sleep(10 * time.Second)
		w.held(lease, "only calls for other locks hang")
	})
}

// A server pauses for a second, which is more than a call has under a short Expiry. Release waits for it.
func TestReleaseWaitsForAPause(t *testing.T) {
	in(t, 1, func(w *world) {
		lease := w.take(w.client(redlatch.Options{Expiry: 2 * time.Second}).mutex().TryLock)
		w.Nodes[0].Pause()
		time.AfterFunc(time.Second, w.Nodes[0].Resume)
		began := time.Now()
		if err := lease.Release(w.Context()); err != nil || time.Since(began) < time.Second {
			w.Errorf("got %v after %v, want no error after a second", err, time.Since(began))
		}
	})
}

// Release gives up a second after its 3 s at the latest, however slow the nodes have been.
func TestReleaseGivesUpOnSlowNodes(t *testing.T) {
	each(t, func(w *world) {
		c := w.client(redlatch.Options{Expiry: 30 * time.Second})
		for i := range w.Nodes {
			c.Link(i).SetDelay(400*time.Millisecond, 401*time.Millisecond)
		}
		lease, err := c.mutex().Lock(w.Context())
		if err != nil {
			w.Fatal(err)
		}
		for _, n := range w.Nodes {
			n.Pause()
			defer n.Resume()
		}
		began := time.Now()
		err = lease.Release(w.Context())
		if took := time.Since(began); err == nil || took < 3*time.Second || took > 4200*time.Millisecond {
			w.Errorf("got %v after %v, want an error after 3 to 4.2 s", err, took)
		}
	})
}

// The time of a lease counts from before the question, however late the answer comes.
func TestValidityCountsFromTheQuestion(t *testing.T) {
	each(t, func(w *world) {
		for _, punctual := range []bool{false, true} { // calls in a goroutine of their own, and in the caller's
			c := w.client(redlatch.Options{Expiry: time.Second})
			c.HonoursCtx = punctual
			for i := range w.Nodes {
				c.Link(i).SetDelay(2*near, 2*near+1)
			}
			for range 2 {
				began := time.Now()
				lease := w.take(c.mutex().Lock)
				if valid := lease.ValidUntil().Sub(began); valid > 988*time.Millisecond {
					w.Errorf("punctual %t: the lease ends %v after the call, want Expiry less the drift, 988ms, at most", punctual, valid)
				}
				w.free(lease)
			}
		}
	})
}

// Context and ValidUntil compare the wall clock at once, and do not wait for a timer.
func TestLookingComparesTheWallClock(t *testing.T) {
	in(t, 1, func(w *world) {
		c := w.new()
		lease := w.take(c.mutex().Lock)
		c.Step(time.Hour)
		w.lost(lease, "the wall clock has passed its deadline")
	})
}
