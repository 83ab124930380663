package virtual_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/owned"
	"github.com/redlatch/redlatch/tests/sim"
)

// An ownerWaiter is a call of Acquire on the owned lock.
type ownerWaiter struct {
	*waiter
	record owned.Record // set once the call has returned
}

func (w *world) waitAs(p *process, owner string) *ownerWaiter {
	o := &ownerWaiter{}
	o.waiter = w.waitFor(func(ctx context.Context) (_ *redlatch.Lease, err error) {
		o.record, err = p.owned().Acquire(ctx, owner, time.Minute, []byte(secret))
		return nil, err
	})
	return o
}

// acquired returns the record of the lock, which the waiter must get within limit.
func (o *ownerWaiter) acquired(limit time.Duration) owned.Record {
	o.w.Helper()
	o.w.mustSucceed(o.result(limit))
	return o.record
}

// These waiters rarely poll, so each hand-over depends on a notification.
// Checks docs/guarantees.md#processes-take-turns.
func TestOwnersAndMutexUsersAreServedInOrderOfArrival(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		first := w.lock(p.mutex())
		alice := w.waitAs(w.newProcessWith(rarelyPolls), "alice")
		bob := w.waitAs(w.newProcessWith(rarelyPolls), "bob")
		last := w.wait(w.newProcessWith(rarelyPolls).mutex())
		time.Sleep(20 * time.Second)
		w.wantWaiting(alice.waiter, bob.waiter, last)

		token := first.Token()
		w.release(first)
		for _, next := range []*ownerWaiter{alice, bob} {
			record := next.acquired(2 * fewRoundTrips)
			wantEqual(w, "the token has risen", record.Token > token, true)
			token = record.Token
			wantBetween(w, "validity", time.Until(record.ValidUntil), 59*time.Second, time.Minute)
			w.eachNode(func(n *node) { wantEqual(w, "the node has the record", n.exists(recordKey), true) })

			time.Sleep(4 * timeout) // longer than the mutex lasts without a commit
			w.wantOwner(record)
			w.wantWaiting(last)
			w.mustSucceed(p.owned().Release(w.ctx, record.Owner))
		}
		w.release(last.granted(fewRoundTrips))
	})
}

func TestWaitingOwnerGetsItsShareAgainstTwoMutexUsers(t *testing.T) {
	runOn1And3(t, func(w *world) {
		const hold = 20 * ms
		processes, end := w.newProcesses(3), time.Now().Add(3*time.Second)
		var turns [3]int
		concurrently(len(processes), func(i int) {
			for p := processes[i]; time.Now().Before(end); turns[i]++ {
				if i == 0 {
					w.wantNoError(errorOf(p.owned().Acquire(w.ctx, "alice", time.Minute, nil)))
					time.Sleep(hold)
					w.wantNoError(p.owned().Release(w.ctx, "alice"))
				} else {
					lease := w.lock(p.mutex())
					time.Sleep(hold)
					w.release(lease)
				}
			}
		})

		w.Logf("the owner had %d turns, and the mutex users %d and %d", turns[0], turns[1], turns[2])
		wantBetween(w, "the owner's turns", turns[0], max(turns[1], turns[2], 20)-1, min(turns[1], turns[2])+1)
	})
}

func TestOwnersInOneProcessShareAQueueEntry(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		holder := w.own(p, "holder", time.Minute)
		var queue []*ownerWaiter
		for i := range 50 {
			queue = append(queue, w.waitAs(p, fmt.Sprint("owner-", i)))
		}
		wantEqual(w, "queue entries", len(w.nodes[0].queue(mutex)), 1)

		before := p.conns[0].calls(anyScript)
		time.Sleep(10 * time.Second)
		wantBetween(w, "calls in ten seconds", p.conns[0].calls(anyScript)-before, 20, 100)

		for _, next := range queue {
			w.mustSucceed(p.owned().Release(w.ctx, holder.Owner))
			holder = next.acquired(2 * fewRoundTrips)
		}
	})
}

func TestOwnersInOneProcessShareAReadOfTheHolder(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		w.own(p, "holder", time.Minute)
		p.inject("read", always, delayReply(150*ms))
		w.waitAs(p, "alice")
		w.waitAs(p, "bob")
		wantEqual(w, "reads", p.calls("read"), 1)
	})
}

func TestAcquireDoesNotWaitForItsOwnOwner(t *testing.T) {
	for name, numProcesses := range map[string]int{"one process": 1, "several processes": 3} {
		runNamedOn1And3(t, name, func(w *world) {
			processes := w.newProcesses(numProcesses)
			lease := w.lock(w.newProcess().mutex())
			first := w.waitAs(processes[0], "alice")
			bob := w.waitAs(processes[1%numProcesses], "bob")
			second := w.waitAs(processes[2%numProcesses], "alice")

			w.release(lease)
			record := first.acquired(2 * fewRoundTrips)
			w.wantHeldBy(second.result(maxPoll+2*fewRoundTrips), record, true)

			// A new call finds out at once, whether or not others in its process are waiting.
			for _, p := range processes {
				w.wantHeldBy(w.waitAs(p, "alice").result(fewRoundTrips), record, true)
			}

			w.wantWaiting(bob.waiter)
			w.mustSucceed(processes[0].owned().Release(w.ctx, "alice"))
			w.wantOwner(bob.acquired(2 * fewRoundTrips))
		})
	}
}

func TestOwnerReadsTheHolderAgainAfterAFailedRead(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		w.own(p, "alice", time.Minute)
		heal := p.inject("read", always, failWith(errRefused))
		time.AfterFunc(5*time.Second, heal)

		start := time.Now()
		_, _ = p.owned().Acquire(w.withTimeout(30*time.Second), "alice", time.Minute, nil)
		wantBetween(w, "the wait", time.Since(start), 5*time.Second, 7*time.Second)
	})
}

// A revoked lock stays taken until its owner releases it.
func TestAcquireDoesNotWaitForItsOwnersRevokedLock(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		record := w.own(p, "alice", time.Minute)
		w.revoke(p.mutex())
		w.wantHeldBy(w.waitAs(p, "alice").result(time.Second), record, false)
	})
}

func TestAcquireWaitsAgainIfItsOwnersLockPassesOnBeforeItIsConfirmed(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p, other := w.newProcess(), w.newProcess()
		w.own(other, "alice", time.Minute)
		next := w.wait(other.mutex())
		p.inject("confirm", once, delayRequest(100*ms))
		alice := w.waitAs(p, "alice")
		w.mustSucceed(other.owned().Release(w.ctx, "alice"))

		lease := next.granted(fewRoundTrips)
		time.Sleep(time.Second)
		w.wantWaiting(alice.waiter)
		w.release(lease)
		w.wantOwner(alice.acquired(2 * fewRoundTrips))
	})
}

func TestAcquireDoesNotWaitForALeaseInItsContext(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		w.wantError(redlatch.Do(w.ctx, p.mutex(), func(ctx context.Context) error {
			return errorOf(p.owned().Acquire(ctx, "alice", time.Minute, nil))
		}), redlatch.ErrDeadlock)
	})
}

func TestOwnerThatStopsWaitingLeavesTheQueue(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p, closing := w.newProcess(), w.newProcess()
		record := w.own(p, "alice", time.Minute)
		canceled, closed := w.waitAs(p, "bob"), w.waitAs(closing, "carol")
		wantEqual(w, "queue entries", len(w.nodes[0].queue(mutex)), 2)

		canceled.cancel()
		w.wantError(canceled.result(noDelay), context.Canceled, redlatch.ErrNotAcquired)
		w.wantMessage(canceled.err, `held by "alice"`)
		w.mustSucceed(closing.Close())
		w.wantError(closed.result(noDelay), redlatch.ErrClosed)

		time.Sleep(fewRoundTrips)
		w.eachNode(func(n *node) { wantEqual(w, "queue entries", len(n.queue(mutex)), 0) })
		w.wantOwner(record)
	})
}

func TestRefusedOwnerIsToldWhichProcessHoldsTheMutex(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.lock(w.newProcessWith(redlatch.Options{Label: "web-1"}).mutex())
		lock := w.newProcess().owned()
		for _, err := range []error{
			errorOf(lock.TryAcquire(w.ctx, "alice", time.Minute, nil)),
			errorOf(lock.Acquire(w.withTimeout(time.Second), "alice", time.Minute, nil)),
		} {
			w.wantMessage(err, `held by "web-1"`)
			wantEqual(w, "wraps a HeldError", errors.As(err, new(*owned.HeldError)), true)
		}
	})
}

func TestWaitingOwnerRidesOutAnOutage(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		lease := w.lock(w.newProcess().mutex())
		alice := w.waitAs(p, "alice")

		endOutage := p.inject(anyScript, always, failWith(errRefused))
		time.Sleep(20 * time.Second)
		w.release(lease)
		w.wantWaiting(alice.waiter)

		endOutage()
		w.wantOwner(alice.acquired(2 * time.Second))
	})
}

// The outage and the grace period together outlast the mutex's provisional TTL.
// Checks docs/guarantees.md#processes-take-turns.
func TestWaitingOwnersKeepTheirOrderThroughARestart(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		lease := w.lock(p.mutex())
		var waiters []*ownerWaiter
		for _, owner := range numberedNames("pipeline-", 6) {
			waiters = append(waiters, w.waitAs(w.newProcess(), owner))
		}

		w.eachNode(func(n *node) { n.Crash(sim.KeepAll) })
		time.Sleep(4 * timeout)
		w.eachNode(func(n *node) { n.Restart(0) })
		time.Sleep(2 * tuning.GracePeriod)

		w.release(lease)
		for _, next := range waiters {
			w.mustSucceed(p.owned().Release(w.ctx, next.acquired(time.Second).Owner))
		}
	})
}

func TestOwnerThatCannotUseItsGrantLetsOthersThrough(t *testing.T) {
	runOn1And3(t, func(w *world) {
		lease, stuck := w.lock(w.newProcess().mutex()), w.newProcess()
		first := w.waitAs(stuck, "alice")
		defer first.cancel()
		next := w.wait(w.newProcess().mutex())

		stuck.inject("acquire", always, dropReply)
		w.release(lease)
		time.Sleep(expiry - time.Second)
		w.wantWaiting(next)
		w.release(next.granted(3 * timeout))
	})
}

func TestWaitingOwnerClaimsANodeThatIsReleasedLate(t *testing.T) {
	run(t, 3, func(w *world) {
		holder := w.newProcess()
		lease := w.lock(holder.mutex())
		alice := w.waitAs(w.newProcess(), "alice")
		holder.conns[2].inject("release", once, delayRequest(30*ms))
		w.release(lease)

		record := alice.acquired(30*ms + 2*fewRoundTrips)
		w.nodes[0].Crash(sim.KeepAll)
		w.wantOwner(record)
	})
}

func TestOwnerLeavesTheQueueOfANodeThatItDidNotGet(t *testing.T) {
	run(t, 3, func(w *world) {
		w.nodes[2].storeForeignHolder(mutex, time.Minute)
		alice := w.waitAs(w.newProcess(), "alice")
		wantEqual(w, "queue entries", len(w.nodes[2].queue(mutex)), 1)

		alice.acquired(2 * claimWindow)
		wantEqual(w, "queue entries", len(w.nodes[2].queue(mutex)), 0)
	})
}

func TestShortTTLDoesNotRunOutWhileAnOwnerWaitsForTheLastNode(t *testing.T) {
	run(t, 3, func(w *world) {
		w.nodes[0].storeForeignHolder(mutex, time.Minute)
		w.mustSucceed(errorOf(w.newProcess().owned().Acquire(w.ctx, "alice", 80*ms, nil)))
	})
}

// An observer that saw a wait begin would never see it end, because there is no lease.
func TestWaitingOwnerEmitsOnlyTheEventOfItsCall(t *testing.T) {
	run(t, 1, func(w *world) {
		var events atomic.Int64
		p := w.newProcessWith(redlatch.Options{Observer: func(e observe.Event) {
			if e.Lock != "" {
				events.Add(1)
			}
		}})
		lease := w.lock(w.newProcess().mutex())
		alice := w.waitAs(p, "alice")
		w.release(lease)
		alice.acquired(2 * fewRoundTrips)

		w.mustSucceed(p.Close())
		wantEqual(w, "events", events.Load(), 1)
	})
}

// Late copies of a waiter's requests join the queue again and claim their turn, after a later holder has had a
// higher token. The lock has expired, so the nodes have no record of a release.
// Checks docs/guarantees.md#an-owned-lock-never-gets-an-old-token.
func TestDelayedWaiterDoesNotRestoreAnOldToken(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		w.mustSucceed(errorOf(p.owned().Acquire(w.ctx, "alice", time.Second, nil)))
		lease := w.lock(w.newProcess().mutex())

		w.replay(p.sentCalls("acquire"))
		wantEqual(w, "queue entries", len(w.nodes[0].queue(mutex)), 1)
		w.release(lease)
		w.replay(p.sentCalls("acquire"))
		w.replay(p.sentCalls("commit"))
		w.wantHeldWithoutOwner()
	})
}

func TestReservationThatAnOwnerNoLongerNeedsPassesToTheNextWaiter(t *testing.T) {
	run(t, 3, func(w *world) {
		p := w.newProcess()
		lease := w.lock(w.newProcess().mutex())
		alice := w.waitAs(p, "alice")
		w.waitAs(w.newProcess(), "bob")

		// Alice claims the lock on the other two nodes. Her commit is the first that this one hears from her.
		p.conns[2].inject("acquire", always, failWith(errRefused))
		w.release(lease)
		alice.acquired(2 * fewRoundTrips)
		time.Sleep(ms)
		wantEqual(w, "waiters that are still queued there", len(w.nodes[2].queue(mutex)), 0)
	})
}
