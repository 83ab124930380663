package virtual_test

// These tests lose, repeat and delay calls.

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/tuning"
)

// Each kind of call runs twice, because the client retries or because the library does after losing the reply.
// Checks docs/guarantees.md#late-requests-do-no-harm.
func TestEveryCallMayRunTwice(t *testing.T) {
	for name, repeat := range map[string]struct {
		times int
		fault fault
	}{
		"client retries":    {always, runTwice},
		"connection breaks": {once, breakAfterRunning},
		"reply is lost":     {once, dropReply},
	} {
		runNamedAllKinds(t, name, func(w *world, k kind) {
			p, other := w.newProcess(), w.newProcess()
			w.wantFree(k.lock(p))
			p.inject("acquire", repeat.times, repeat.fault)
			p.inject("extend", repeat.times, repeat.fault)

			lease := w.tryLock(k.lock(p))
			time.Sleep(2 * expiry)
			w.wantBusy(k.rival(other))
			w.release(lease)
			w.wantFree(k.rival(other))
		})
	}
}

// The lease counts from the copy that was answered, so the nodes must too.
func TestRetransmittedAcquireKeepsTheLockForTheWholeLease(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		w.wantFree(k.lock(p))
		p.inject("acquire", once, dropReply)
		w.lock(w.withTTL(k.lock(p), time.Second))
		w.release(w.wait(k.rival(w.newProcess())).granted(time.Second))
	})
}

func TestWaiterKeepsItsPositionIfItsFirstCallRunsTwice(t *testing.T) {
	runKinds(t, allKinds, func(w *world, k kind) {
		lease, p := w.lock(k.lock(w.newProcess())), w.newProcess()
		p.inject("acquire", once, runTwice)
		queue := []*waiter{w.wait(k.rival(p)), w.wait(k.rival(w.newProcess()))}
		time.Sleep(time.Second)
		w.release(lease)
		w.wantServedInOrder(queue, fewRoundTrips)
	}, 1)
}

// Checks docs/guarantees.md#a-loss-is-reported.
func TestOwnRetryOfAReleaseIsNotALoss(t *testing.T) {
	for name, lose := range map[string]fault{
		"connection breaks": breakAfterRunning,
		"reply is lost":     dropReply,
		"reply is late":     delayReply(time.Second),
	} {
		runNamedAllKinds(t, name, func(w *world, k kind) {
			p := w.newProcess()
			lease := w.lock(k.lock(p))
			next := w.wait(k.rival(w.newProcess()))

			p.inject("release", once, lose)
			w.release(lease)
			wantEqual(w, "releases", p.calls("release"), 2*len(w.nodes))
			w.release(next.granted(noDelay))
		})
	}
}

// Checks docs/guarantees.md#a-loss-is-reported.
func TestReleaseReportsALockThatWasMissing(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		w.allowsOverlap = true
		lease := w.lock(k.lock(w.newProcess()))
		for _, n := range w.nodes[len(w.nodes)/2:] {
			n.restartEmpty()
		}
		second := w.lock(k.rival(w.newProcess()))

		w.wantError(lease.Release(w.ctx), redlatch.ErrLost)
		w.wantError(lease.Release(w.ctx), redlatch.ErrLost)
		w.release(second)
	})
}

// Checks docs/guarantees.md#late-requests-do-no-harm.
func TestLateCallsDoNotAffectTheNextHolder(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		former := w.newProcess()
		lease := w.lock(w.withTTL(k.lock(former), time.Second))
		w.mustSucceed(lease.Confirm(w.ctx))
		w.mustSucceed(lease.Extend(w.ctx, 100*ms))
		w.mustSucceed(lease.HoldAtLeast(w.ctx, 50*ms))
		w.release(lease)
		time.Sleep(100 * ms)

		lease = w.tryLock(k.rival(w.newProcess()))
		n := w.nodes[0]
		holders, ttl := n.holders(k), n.ttl(k.holdersKey)
		for range 2 {
			w.replay(former.sentCalls(anyScript))
		}
		wantEqual(w, "the holders", fmt.Sprint(n.holders(k)), fmt.Sprint(holders))
		wantEqual(w, "the TTL", n.ttl(k.holdersKey), ttl)
		w.release(lease)
	})
}

// Checks docs/guarantees.md#one-holder-at-a-time.
func TestLateExtensionDoesNotResurrectTheLock(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(w.withTTL(k.lock(p), time.Minute))
		w.mustSucceed(lease.Extend(w.ctx, time.Minute))
		w.release(lease)
		lease = w.lock(k.lock(p))
		w.mustSucceed(lease.Confirm(w.ctx))
		w.release(lease)

		w.replay(p.sentCalls("extend"))
		w.replay(p.sentCalls("setttl"))
		w.wantNoKeys()
	})
}

// Checks docs/guarantees.md#a-ttl-changes-only-on-request.
func TestLateCallsNeverShortenTheTTL(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(k.lock(p))
		w.mustSucceed(lease.Confirm(w.ctx))
		w.mustSucceed(lease.HoldAtLeast(w.ctx, 100*time.Second))
		time.Sleep(fewRoundTrips)

		w.replay(p.conns[0].sentCalls("extend")[:1])
		w.replay(p.sentCalls("acquire"))
		p.kill()
		time.Sleep(99 * time.Second)
		w.wantBusy(k.rival(w.newProcess()))
	})
}

// Checks docs/guarantees.md#nothing-is-left-behind.
func TestCanceledAttemptLeavesNothingBehind(t *testing.T) {
	for name, delay := range map[string]fault{"request": delayRequest(50 * ms), "reply": delayReply(50 * ms)} {
		runNamedAllKinds(t, "slow "+name, func(w *world, k kind) {
			p := w.newProcess()
			w.wantFree(k.lock(p))
			p.inject("acquire", always, delay)

			lock := k.lock(p)
			for _, call := range []func(context.Context) (*redlatch.Lease, error){lock.Lock, lock.TryLock} {
				start := time.Now()
				_, err := call(w.withTimeout(fewRoundTrips))
				w.wantError(err, context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
				wantEqual(w, "the time that the call took", time.Since(start), fewRoundTrips)

				time.Sleep(100 * ms)
				w.wantNoKeys()
			}
		})
	}
}

// The tunnel's error looks like an error reply, after which there would be nothing to release.
func TestAttemptWhoseReplyATunnelLosesLeavesNothingBehind(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		for _, adapt := range adapters {
			p := w.newProcessOn(adapt, redlatch.Options{})
			w.wantFree(k.lock(p))
			p.inject("acquire", once, func(b batch) ([]any, error) {
				_, _ = b.send()
				return nil, errors.New("SSH channel lost")
			})
			w.wantError(w.tryLockError(k.lock(p)), errNode)

			time.Sleep(100 * ms)
			w.wantFree(k.rival(w.newProcess()))
		}
	})
}

func TestTryLockIsNotRefusedByItsOwnCanceledAttempt(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		w.wantFree(k.lock(p))
		p.inject("release", always, delayRequest(30*ms))

		lock := k.lock(p)
		for _, call := range []func(context.Context) (*redlatch.Lease, error){lock.Lock, lock.TryLock} {
			p.inject("acquire", once, delayReply(50*ms))
			_, err := call(w.withTimeout(fewRoundTrips))
			w.wantError(err, context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
			w.wantFree(k.rival(p))
		}
	})
}

func TestTryLockIsNotRefusedByItsOwnDepartedWaiter(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		lease := w.lock(k.rival(w.newProcess()))
		p := w.newProcess()
		departing := w.wait(k.lock(p))
		p.inject("release", once, delayRequest(50*ms))
		departing.cancel()
		w.wantError(departing.result(noDelay), context.Canceled, redlatch.ErrNotAcquired)

		w.release(lease)
		w.wantFree(k.rival(p))
	})
}

// Release returns at a majority. If one of those nodes then fails, TryLock needs the node that was slow.
func TestTryLockIsNotRefusedByItsOwnSlowRelease(t *testing.T) {
	run(t, 3, func(w *world) {
		p := w.newProcess()
		lease := w.lock(p.mutex())
		p.conns[2].inject("release", once, delayRequest(50*ms))
		w.release(lease)

		p.conns[1].inject("acquire", always, failWith(errRefused))
		w.wantFree(p.mutex())
		wantEqual(w, "attempts", p.conns[0].calls("acquire"), 2)
	})
}

func TestReleaseDoesNotOvertakeASlowAcquire(t *testing.T) {
	runKinds(t, quorumKinds, func(w *world, k kind) {
		p := w.newProcess()
		w.wantFree(k.lock(p))
		p.conns[2].inject("acquire", once, delayRequest(150*ms))
		w.release(w.lock(k.lock(p)))

		time.Sleep(150 * ms)
		w.wantNoKeys()
	}, 3)
}

func TestAttemptThatTimedOutIsReleasedWhenTheNodesResume(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		w.wantFree(k.lock(p))
		w.eachNode((*node).Pause)
		w.wantError(w.tryLockError(k.lock(p)), errNode, redlatch.ErrNoReply)

		time.Sleep(time.Second)
		w.eachNode((*node).Resume)
		time.Sleep(2 * tuning.MaxBackoff)
		w.wantFree(k.rival(w.newProcess()))
	})
}

func TestFailedReleaseIsRetriedInTheBackground(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(k.lock(p))
		next := w.wait(k.rival(w.newProcess()))

		reconnect := p.inject("release", always, failWith(errRefused))
		w.wantError(lease.Release(w.ctx), errNode)
		w.wantEnded(lease, redlatch.ErrReleased)
		time.Sleep(10 * time.Second)
		w.wantWaiting(next)
		wantBetween(w, "tries per node in 10 s", p.calls("release")/len(w.nodes), 10, 30)

		reconnect()
		w.release(next.granted(2 * tuning.MaxBackoff))
	})
}

// A program may exit as soon as Do has returned, as it does after SIGTERM.
// Checks docs/guarantees.md#nothing-is-left-behind.
func TestLockIsFreeWhenDoReturnsAfterItsContextHasEnded(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		for _, opts := range []redlatch.LockOptions{{}, {TTL: time.Hour}} {
			p := w.newProcess()
			ctx, terminate := context.WithCancel(w.ctx)
			w.wantNoError(redlatch.Do(ctx, w.with(k.lock(p), opts), func(context.Context) error {
				terminate()
				return nil
			}))
			p.kill()
			w.wantFree(k.rival(w.newProcess()))
		}
	})
}

func TestOwnedLockIsReleasedAfterItsContextHasEnded(t *testing.T) {
	run(t, 3, func(w *world) {
		p := w.newProcess()
		w.own(p, "alice", time.Minute)
		w.nodes[2].Pause()
		defer w.nodes[2].Resume()

		w.mustSucceed(p.owned().Release(w.canceled(), "alice"))
		wantEqual(w, "the healthy nodes have the lock", w.nodes[0].exists("m") || w.nodes[1].exists("m"), false)
	})
}

func TestOwnedReleaseWaitsForStalledNodesOnlyUntilItsContextEnds(t *testing.T) {
	run(t, 3, func(w *world) {
		p := w.newProcess()
		w.own(p, "alice", time.Minute)
		w.eachNode((*node).Pause)
		defer w.eachNode((*node).Resume)

		var err error
		took := timed(func() { err = p.owned().Release(w.canceled(), "alice") })
		w.wantError(err, context.Canceled, errNode, redlatch.ErrNoReply)
		wantBetween(w, "the time with an ended context", took, tuning.SchedulingAllowance, 2*tuning.SchedulingAllowance)

		took = timed(func() { err = p.owned().Release(w.withTimeout(time.Second), "alice") })
		w.wantError(err, context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
		wantEqual(w, "the time with a deadline", took, time.Second)
	})
}

func TestReleaseWithAnEndedContextDoesNotWaitForStalledNodes(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		lease := w.lock(k.lock(w.newProcess()))
		w.eachNode((*node).Pause)
		took := timed(func() { w.wantError(lease.Release(w.canceled()), context.Canceled) })
		wantBetween(w, "the time that Release took", took, tuning.SchedulingAllowance, 2*tuning.SchedulingAllowance)

		w.eachNode((*node).Resume)
		time.Sleep(fewRoundTrips)
		w.wantFree(k.rival(w.newProcess()))
	})
}

func TestReleaseWaitsForStalledNodesUntilTimeout(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		lease := w.lock(w.with(p.mutex(), redlatch.LockOptions{Expiry: 2 * time.Second}))
		w.eachNode((*node).Pause)
		time.AfterFunc(time.Second, func() { w.eachNode((*node).Resume) })
		took := timed(func() { w.wantNoError(lease.Release(w.ctx)) })
		wantBetween(w, "the time for a release during a brief stall", took, time.Second, time.Second+fewRoundTrips)

		lease = w.lock(p.mutex())
		w.eachNode((*node).Pause)
		took = timed(func() { w.wantError(lease.Release(w.ctx), errNode, redlatch.ErrNoReply) })
		wantBetween(w, "the time until Release gave up", took, timeout, timeout+fewRoundTrips)
	})
}
