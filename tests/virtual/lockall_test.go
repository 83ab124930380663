package virtual_test

import (
	"context"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
)

func (p *process) mutexes(names ...string) (lockers []redlatch.Locker) {
	for _, name := range names {
		lockers = append(lockers, p.w.checked(p.Mutex(name)))
	}
	return lockers
}

func (w *world) lockAll(lockers ...redlatch.Locker) *redlatch.Lease {
	w.Helper()
	lease, err := redlatch.LockAll(w.withTimeout(time.Minute), lockers...)
	w.mustSucceed(err)
	return lease
}

func (w *world) waitForAll(lockers ...redlatch.Locker) *waiter {
	return w.waitFor(func(ctx context.Context) (*redlatch.Lease, error) { return redlatch.LockAll(ctx, lockers...) })
}

// opaque is a Locker that does not reveal which lock it wraps.
type opaque struct{ redlatch.Locker }

func TestLockAllTakesFreeLocksInAboutOneRoundTrip(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		p.setRoundTrip(100 * ms)
		names := numberedNames("lock-", 200)

		var lease *redlatch.Lease
		wantBetween(w, "the time to lock",
			timed(func() { lease = w.lockAll(p.mutexes(names...)...) }), 100*ms, 250*ms)
		for i, member := range lease.Members() {
			wantEqual(w, "a member's name", member.Name(), names[i])
		}
		wantBetween(w, "the time to release", timed(func() { w.release(lease) }), 100*ms, 250*ms)
		w.wantNoKeys()
	})
}

func TestLockAllInOppositeOrdersDoesNotDeadlock(t *testing.T) {
	runOn1And3(t, func(w *world) {
		orders := [][]string{{"x", "y", "z"}, {"z", "y", "x"}, {"z", "x"}}
		processes := w.newProcesses(len(orders))
		concurrently(len(orders), func(i int) {
			for range 10 {
				lease := w.lockAll(processes[i].mutexes(orders[i]...)...)
				time.Sleep(fewRoundTrips)
				w.wantNoError(lease.Release(w.ctx))
			}
		})
	})
}

// Each caller's request is the faster for one of the locks, so they would get one each if they tried both at once.
func TestOneOfTwoLockAllsThatDoNotWaitWins(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p, q := w.newProcess(), w.newProcess()
		sets := [][]redlatch.Locker{
			{k.lock(p), slowTry{p.Mutex("z"), fewRoundTrips}},
			{slowTry{k.rival(q), time.Second}, q.Mutex("z")},
		}

		errs := make([]error, len(sets))
		concurrently(len(sets), func(i int) {
			_, errs[i] = redlatch.LockAll(w.ctx, redlatch.Within(sets[i][0], 0), redlatch.Within(sets[i][1], 0))
		})
		w.wantNoError(errs[0])
		w.wantError(errs[1], redlatch.ErrNotAcquired)
	})
}

// slowTry is a Locker whose TryLock starts late.
type slowTry struct {
	redlatch.Locker
	delay time.Duration
}

func (s slowTry) Unwrap() redlatch.Locker { return s.Locker }

func (s slowTry) TryLock(ctx context.Context) (*redlatch.Lease, error) {
	time.Sleep(s.delay)
	return s.Locker.TryLock(ctx)
}

func TestLockAllThatTimesOutHoldsNothing(t *testing.T) {
	runOn1And3(t, func(w *world) {
		other := w.newProcess()
		a, _ := w.lock(other.Mutex("a")), w.lock(other.Mutex("c"))
		time.AfterFunc(200*ms, func() { w.release(a) })

		took := timed(func() {
			_, err := redlatch.LockAll(w.withTimeout(300*ms), w.newProcess().mutexes("c", "b", "a")...)
			w.wantError(err, redlatch.ErrNotAcquired, context.DeadlineExceeded)
		})
		wantBetween(w, "the time for all members together", took, 300*ms, 300*ms+fewRoundTrips)
		w.wantFree(other.Mutex("a"))
		w.wantFree(other.Mutex("b"))
	})
}

func TestLockAllReportsAHungNode(t *testing.T) {
	for _, deadline := range []time.Duration{50 * ms, timeout, timeout + 50*ms} {
		runNamed(t, deadline.String(), 1, func(w *world) {
			p := w.newProcess()
			w.nodes[0].Pause()
			_, err := redlatch.LockAll(w.withTimeout(deadline), p.mutexes("a", "b", "c")...)
			w.wantError(err, context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
		})
	}

	for _, deadline := range []time.Duration{time.Second, timeout + 50*ms} {
		runSharded(t, "a shard for "+deadline.String(), func(w *world, p shardedProcess) {
			w.nodes[0].Pause()
			_, err := redlatch.LockAll(w.withTimeout(deadline), p.mutexes(p.otherName, "z{"+p.name+"}")...)
			w.wantError(err, context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
		})
	}

	runSharded(t, "after a member that is held", func(w *world, p shardedProcess) {
		w.lock(p.Mutex(p.otherName))
		w.nodes[0].Pause()
		_, err := redlatch.LockAll(w.withTimeout(time.Second), p.mutexes(p.otherName, "z{"+p.name+"}")...)
		w.wantError(err, context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
	})
}

// LockAll waits for "a" until just after 1 s, and then tries "b" and "c" at once.
func TestLockAllBlamesANodeForALaterPassOnlyIfItHadTime(t *testing.T) {
	for deadline, want := range map[time.Duration][]error{
		1050 * ms: {context.DeadlineExceeded},
		1500 * ms: {context.DeadlineExceeded, errNode, redlatch.ErrNoReply},
	} {
		runNamed(t, deadline.String(), 1, func(w *world) {
			p, a := w.newProcess(), w.lock(w.newProcess().Mutex("a"))
			time.AfterFunc(time.Second, func() {
				p.inject("acquire", always, func(b batch) ([]any, error) {
					if b.calls[0].original.Keys[0] == "a" {
						return b.send()
					}
					return dropRequest(b)
				})
				w.release(a)
			})

			_, err := redlatch.LockAll(w.withTimeout(deadline), p.mutexes("a", "b", "c")...)
			w.wantError(err, want...)
		})
	}
}

func TestLockAllReportsContentionAfterABriefOutage(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		w.lock(w.newProcess().Mutex("a"))
		time.AfterFunc(ms/2, p.inject("acquire", always, failWith(errRefused)))

		_, err := redlatch.LockAll(w.withTimeout(time.Second), p.mutexes("a", "b")...)
		w.wantError(err, context.DeadlineExceeded, redlatch.ErrNotAcquired)
	})
}

func TestLockAllEndsWithAnyMember(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		lease := w.lockAll(p.mutexes("a", "b")...)
		time.Sleep(2 * expiry)
		w.wantLive(lease)

		w.doAll("DEL", "b")
		w.awaitEnd(lease)
		w.wantEnded(lease, redlatch.ErrLost)
		w.wantLive(lease.Members()[0])
		w.wantError(lease.Release(w.ctx), redlatch.ErrLost)
		w.wantFree(p.Mutex("a"))
	})
}

func TestLockAllEndsBeforeAnyMemberIsReleased(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		lease := w.lockAll(p.mutexes("a", "b")...)
		bound := lease.Bind(w.ctx)
		p.inject("release", always, before(func() { w.wantError(context.Cause(bound), redlatch.ErrReleased) }))
		w.release(lease.Members()[1], lease)
	})
}

func TestLockAllFailsIfAMemberIsLostMeanwhile(t *testing.T) {
	runNamed(t, "while it waits", 1, func(w *world) {
		w.lock(w.newProcess().Mutex("b"))
		call := w.waitForAll(w.newProcess().mutexes("a", "b")...)
		w.doAll("DEL", "a")
		w.wantError(call.result(cadence), redlatch.ErrLost)
	})

	runNamed(t, "just before it returns", 1, func(w *world) {
		p := w.newProcess()
		last := afterLock{p.Mutex("b"), func(*redlatch.Lease) {
			w.doAll("DEL", "a")
			time.Sleep(cadence + fewRoundTrips)
		}}
		_, err := redlatch.LockAll(w.ctx, opaque{p.Mutex("a")}, last)
		w.wantError(err, redlatch.ErrLost)
		w.wantFree(p.Mutex("b"))
	})
}
