package virtual_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/tests/sim"
)

// validity is how long a lease with the default Expiry lasts. RedLock allows 1% plus 2 ms for drift.
const validity = expiry - 302*ms

// Checks docs/guarantees.md#one-holder-at-a-time.
func TestValidityCountsFromBeforeTheRequest(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		w.wantFree(k.lock(p))
		p.inject(anyScript, always, delayReply(150*ms))

		start := time.Now()
		lease := w.lock(k.lock(p))
		wantEqual(w, "validity after Lock", lease.ValidUntil().Sub(start), validity)

		time.Sleep(cadence + time.Second)
		wantEqual(w, "validity after an extension", lease.ValidUntil().Sub(start), cadence+validity)

		start = time.Now()
		w.wantNoError(lease.Confirm(w.ctx))
		wantEqual(w, "validity after Confirm", lease.ValidUntil().Sub(start), validity)
	})
}

// The second node of the majority replies only to a retransmission, so its copy of the lock is younger.
// Checks docs/guarantees.md#one-holder-at-a-time.
func TestValidityCountsFromTheOldestRequestOfTheMajority(t *testing.T) {
	run(t, 3, func(w *world) {
		p := w.newProcess()
		w.wantFree(p.mutex())
		w.nodes[2].Crash(sim.KeepAll)

		p.conns[1].inject("acquire", once, dropRequest)
		start := time.Now()
		lease := w.lock(p.mutex())
		wantEqual(w, "validity after Lock", lease.ValidUntil().Sub(start), validity)

		p.conns[1].inject("extend", once, dropRequest)
		start = time.Now()
		w.wantNoError(lease.Confirm(w.ctx))
		wantEqual(w, "validity after Confirm", lease.ValidUntil().Sub(start), validity)
	})
}

// Checks docs/guarantees.md#one-holder-at-a-time.
func TestDeadlineMovesOnlyWhenAMajorityHasConfirmed(t *testing.T) {
	run(t, 3, func(w *world) {
		p := w.newProcess()
		lease := w.lock(p.mutex())
		deadline := lease.ValidUntil()

		p.conns[0].link.Cut(true)
		p.conns[1].link.Cut(true)
		w.awaitEnd(lease)
		wantEqual(w, "the end of the lease", time.Now(), deadline)
		w.wantEnded(lease, redlatch.ErrLost, errNode, redlatch.ErrNoReply)
	})
}

func TestGrantWithLessThanMinValidityIsRejected(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcessWith(redlatch.Options{Expiry: time.Second, MinValidity: 900 * ms})
		remove := p.inject("acquire", always, delayReply(100*ms))
		err := w.tryLockError(k.lock(p))
		w.wantError(err, errNode, redlatch.ErrNoReply)
		w.wantMessage(err, "MinValidity")
		w.wantNoKeys()

		remove()
		p.inject("acquire", always, delayReply(70*ms))
		w.wantFree(k.lock(p))
	})
}

func TestGrantThatArrivesAfterASuspensionIsRejected(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		p.inject("acquire", always, delayReply(50*ms))
		time.AfterFunc(25*ms, func() { p.machine.Step(time.Hour) })
		w.wantError(w.tryLockError(k.lock(p)), errNode, redlatch.ErrNoReply)
	})
}

// The holder is cut off at various points between extensions and during them. The world fails the test
// if two leases overlap.
// Checks docs/guarantees.md#the-holder-stops-first.
func TestPartitionedHolderStopsBeforeTheNextOneStarts(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		opts := rarelyPolls
		opts.Expiry = 3 * time.Second
		holder, successor := w.newProcessWith(opts), w.newProcessWith(opts)
		w.eachNode(func(n *node) { n.SetRate(1.009) }) // just within the allowance for drift

		for _, cutAfter := range []time.Duration{100 * ms, 999 * ms, 1000 * ms, 1001 * ms, 1002 * ms, 2500 * ms} {
			cutAt := time.Now().Add(cutAfter)
			lease := w.lock(k.lock(holder))
			next := w.wait(k.rival(successor))
			time.Sleep(time.Until(cutAt))
			heal := holder.partition()

			time.Sleep(fewRoundTrips)
			deadline := lease.ValidUntil()
			w.awaitEnd(lease)
			wantEqual(w, "the end of the lease", time.Now(), deadline)
			w.wantEnded(lease, redlatch.ErrLost, errNode, redlatch.ErrNoReply)
			w.wantWaiting(next)

			// If the nodes ran an extension whose reply was lost, they keep the lock for one more cadence of 1 s.
			w.release(next.granted(1100 * ms))
			heal()
			time.Sleep(2 * readTimeout)
		}
	})
}

// Checks docs/guarantees.md#one-holder-at-a-time.
func TestExtensionConfirmedAfterTheDeadlineDoesNotReviveTheLease(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		lease := w.lock(p.mutex())

		// The wall clock passes the old deadline, but not the new one, while the reply is in flight.
		time.Sleep(cadence - time.Second)
		p.inject("extend", once, delayReply(100*ms))
		time.AfterFunc(50*ms, func() { p.machine.Step(validity - cadence + 2*time.Second) })
		w.wantError(lease.Confirm(w.ctx), redlatch.ErrLost)

		p.machine.Step(-time.Hour)
		w.wantEnded(lease, redlatch.ErrLost)
		wantBetween(w, "the validity that is left", time.Until(lease.ValidUntil()), -expiry, 0)
		time.Sleep(expiry) // nothing extends the lock any more
		w.wantFree(w.newProcess().mutex())
	})
}

// Checks docs/guarantees.md#a-stopping-holder-keeps-its-lock.
func TestHolderKeepsTheLockAfterItsDeadlineUntilItReleases(t *testing.T) {
	for name, missDeadline := range map[string]func(*process){
		"clock step":   func(p *process) { p.machine.Step(time.Minute) },
		"lost replies": func(p *process) { p.inject("extend", always, dropReply) },
	} {
		runNamedAllKinds(t, name, func(w *world, k kind) {
			p := w.newProcess()
			lease := w.lock(k.lock(p))
			next := w.wait(k.rival(w.newProcess()))
			missDeadline(p)
			w.awaitEnd(lease)

			time.Sleep(5 * time.Second) // the work is stopping
			w.wantWaiting(next)
			w.wantBusy(k.rival(p))

			wantEqual(w, "Release reports a loss", errors.Is(lease.Release(w.ctx), redlatch.ErrLost), true)
			p.kill() // the program may exit at once
			w.release(next.granted(fewRoundTrips))
		})
	}
}

func TestReleaseAfterTheDeadlineDoesNotWaitForUnreachableNodes(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(k.lock(p))
		p.partition()
		w.awaitEnd(lease)

		took := timed(func() { w.wantError(lease.Release(w.ctx), redlatch.ErrLost, errNode, redlatch.ErrNoReply) })
		wantBetween(w, "the time to release", took, tuning.SchedulingAllowance, 2*tuning.SchedulingAllowance)
		w.wantNoError(p.Shutdown(w.withTimeout(ms))) // the lock is no longer in use
	})
}

// While a machine is suspended, its monotonic clock stops, so afterwards only its wall clock has moved.
// Checks docs/guarantees.md#the-holder-stops-first.
func TestLeaseEndsAfterASuspension(t *testing.T) {
	runNamed(t, "when the lease is checked", 1, func(w *world) {
		p := w.newProcess()
		lease := w.lock(p.mutex())
		p.machine.Step(validity)
		w.wantEnded(lease, redlatch.ErrLost)
	})

	runNamed(t, "in the background", 1, func(w *world) {
		p := w.newProcess()
		for range 2 { // the second round checks that clock monitoring restarts after a period without leases
			lease := w.lock(p.mutex())
			ctx, lost := lease.Context(), lease.Lost()
			time.Sleep(2500 * ms)
			p.machine.Step(time.Hour)
			synctest.Sleep(tuning.CheckInterval)
			w.wantError(context.Cause(ctx), redlatch.ErrLost)
			wantEqual(w, "Lost is closed", isClosed(lost), true)
			time.Sleep(time.Minute)
		}
	})
}

// Checks docs/guarantees.md#the-holder-stops-first.
func TestSettingTheWallClockBackDoesNotProlongALease(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		lease := w.lock(p.mutex())
		p.partition()
		p.machine.Step(-time.Hour)
		wantBetween(w, "the rest of the lease", w.awaitEnd(lease), validity-2*fewRoundTrips, validity)
	})
}

func TestSettingTheWallClockBackDoesNotReviveADeadline(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		lease := w.lock(p.mutex())
		p.machine.Step(time.Hour)
		w.awaitEnd(lease)
		p.machine.Step(-time.Hour)

		w.stepClocks(time.Hour) // lets the lock expire; a Release would itself limit ValidUntil
		w.lock(w.newProcess().mutex())
		if left := time.Until(lease.ValidUntil()); left > 0 {
			w.Errorf("another process has the lock, but the lost lease claims to be valid for %v", left)
		}
	})
}

// Checks docs/guarantees.md#the-holder-stops-first.
func TestContextsEndBeforeTheReleaseIsSent(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		var contexts []context.Context
		p.inject("release", always, before(func() {
			for i, ctx := range contexts {
				if ctx.Err() == nil {
					w.Errorf("context %d is still live", i)
				}
			}
		}))

		lease := w.lock(k.lock(p))
		w.mustSucceed(lease.Run(w.ctx, func(ctx context.Context) error {
			child, cancel := context.WithCancel(ctx)
			w.Cleanup(cancel)
			contexts = []context.Context{ctx, child, lease.Context(), lease.Bind(w.ctx)}
			return nil
		}))
		time.Sleep(fewRoundTrips)
	})
}

// Within a process the lock can change hands without a round trip, so a context that ended even slightly late
// would overlap the next holder.
// Checks docs/guarantees.md#the-holder-stops-first.
func TestContextsEndBeforeTheNextGoroutineGetsTheLock(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		var previous []context.Context
		concurrently(8, func(int) {
			for range 50 {
				lease, err := w.checked(p.mutex()).Lock(w.ctx)
				w.wantNoError(err)
				w.wantNoError(lease.Run(w.ctx, func(ctx context.Context) error {
					for _, earlier := range previous {
						w.wantError(context.Cause(earlier), redlatch.ErrReleased)
					}
					previous = []context.Context{ctx, lease.Bind(w.ctx)}
					time.Sleep(ms)
					return nil
				}))
			}
		})
		wantBetween(w, "releases on the node for 400 leases", p.calls("release"), 1, 40)
	})
}

// Checks docs/guarantees.md#a-free-lock-reaches-a-waiter.
func TestWaiterGetsACrashedHoldersLockWhenItExpires(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		crashed := w.newProcess()
		start := time.Now()
		w.lock(k.lock(crashed))
		queue := w.waitInNewProcesses(2, k.rival, rarelyPolls)
		time.Sleep(cadence)
		crashed.kill()

		for _, n := range w.nodes { // restarts that keep the data change nothing
			n.restart(sim.KeepAll, 0)
		}
		time.Sleep(time.Until(start.Add(cadence + expiry - ms)))
		w.wantWaiting(queue...)
		w.wantServedInOrder(queue, fewRoundTrips)
	})
}

func TestLeaseCostsOneCallPerNodeAndCadence(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcessWith(redlatch.Options{ExtensionCadence: 4 * time.Second, DisableLossChecks: true})
		lease := w.lock(k.lock(p))
		before := p.calls(anyScript)

		time.Sleep(60*4*time.Second + time.Second)
		wantEqual(w, "calls in 60 cadences", p.calls(anyScript)-before, 60*len(w.nodes))
		for _, n := range w.nodes {
			wantBetween(w, "the TTL", n.ttl(k.holdersKey), expiry-time.Second-2*fewRoundTrips, expiry-time.Second)
		}
		w.release(lease)
	})
}

// Another client may have held the lock meanwhile, so an extension must not restore it.
func TestLeaseIsLostAtTheFirstExtensionThatFindsItMissing(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		lease := w.lock(k.lock(w.newProcessWith(withoutChecks)))
		for _, n := range w.nodes[len(w.nodes)/2:] {
			n.do("DEL", k.holdersKey)
		}

		wantBetween(w, "time until the loss", w.awaitEnd(lease), cadence-2*fewRoundTrips, cadence)
		w.wantEnded(lease, redlatch.ErrLost)
		wantBetween(w, "validity", time.Until(lease.ValidUntil()), -time.Hour, 0)

		time.Sleep(fewRoundTrips)
		for _, n := range w.nodes {
			wantEqual(w, "the lock exists", n.exists(k.holdersKey), false)
		}
		w.wantError(lease.Release(w.ctx), redlatch.ErrLost)
	})
}

// Checks docs/guarantees.md#a-lease-survives-an-outage.
func TestLeaseSurvivesAnOutageThatEndsBeforeItsDeadline(t *testing.T) {
	for name, failure := range map[string]fault{
		"refused": failWith(errRefused),
		"broken":  failWith(errBroken),
		"silent":  dropRequest,
		"loading": replyWith(sim.ReplyError("LOADING Redis is loading the dataset in memory")),
	} {
		runNamedKinds(t, name, []kind{mutex, permit}, func(w *world, k kind) {
			p := w.newProcess()
			lease := w.lock(k.lock(p))

			// Silent connections are tied up until the client's read timeout.
			margin := 200 * ms
			if name == "silent" {
				margin = readTimeout / 2
			}
			endOutage := p.inject("extend", always, failure)
			time.AfterFunc(validity-margin, endOutage)
			time.Sleep(2 * expiry)
			w.release(lease)
		}, 1, 3)
	}
}

func TestConfirmSendsARequestToTheNodes(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(k.lock(p))

		heal := p.partition()
		w.wantError(lease.Confirm(w.ctx), errNode, redlatch.ErrNoReply)
		w.wantError(lease.Confirm(w.withTimeout(fewRoundTrips)), context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
		w.wantLive(lease)
		heal()

		w.doAll("DEL", k.holdersKey)
		w.wantError(lease.Confirm(w.ctx), redlatch.ErrLost)
		w.wantEnded(lease, redlatch.ErrLost)

		lease = w.lock(k.lock(p))
		w.release(lease)
		w.wantError(lease.Confirm(w.ctx), redlatch.ErrReleased)
	})
}

func TestReleaseDoesNotWaitForAnExtension(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(k.lock(p))
		p.inject("extend", always, delayRequest(time.Second))
		var confirmed atomic.Value
		go func() { confirmed.Store(lease.Confirm(w.ctx)) }()
		time.Sleep(fewRoundTrips)

		took := timed(func() { w.wantNoError(lease.Release(w.ctx)) })
		wantBetween(w, "the time that Release took", took, 0, fewRoundTrips)
		wantBetween(w, "validity", time.Until(lease.ValidUntil()), -fewRoundTrips, 0)

		time.Sleep(2 * time.Second)
		w.wantError(confirmed.Load().(error), redlatch.ErrReleased)
		w.wantNoKeys()
	})
}

func TestRepairRestoresTheLockOnANodeThatLostIt(t *testing.T) {
	runKinds(t, quorumKinds, func(w *world, k kind) {
		lease := w.lock(k.lock(w.newProcess()))
		w.nodes[0].do("DEL", k.holdersKey)
		time.Sleep(cadence + fewRoundTrips)
		wantEqual(w, "the holders", fmt.Sprint(w.nodes[0].holders(k)), fmt.Sprint(w.nodes[1].holders(k)))

		w.nodes[1].Crash(sim.KeepNone)
		time.Sleep(2 * expiry)
		w.release(lease)
	}, 3)
}

func TestRepairWaitsForAnotherHolder(t *testing.T) {
	runKinds(t, quorumKinds, func(w *world, k kind) {
		n := w.nodes[0]
		n.storeForeignHolder(k, 4*time.Second)
		lease := w.tryLock(k.lock(w.newProcess()))
		next := w.wait(k.rival(w.newProcess()))

		time.Sleep(3 * time.Second)
		wantEqual(w, "the holders", fmt.Sprint(n.holders(k)), fmt.Sprint([]string{foreignID}))
		time.Sleep(time.Second + maxPoll)
		wantEqual(w, "the holders", fmt.Sprint(n.holders(k)), fmt.Sprint(w.nodes[1].holders(k)))

		w.release(lease)
		w.release(next.granted(fewRoundTrips))
	}, 3)
}

// A repair queues with the ticket -1. The next waiter must get 1 rather than 0, which means "no ticket".
func TestWaiterBehindARepairGetsAValidTicket(t *testing.T) {
	run(t, 3, func(w *world) {
		n := w.nodes[0]
		n.storeForeignHolder(mutex, time.Minute)
		w.tryLock(w.newProcess().mutex())
		onlyFirstNode := func(conns []*conn) []core.Scripter { return fullAdapter(conns[:1]) }
		w.wait(w.newProcessOn(onlyFirstNode, rarelyPolls).mutex())

		queue := n.list("ZRANGE", mutex.queueKey(), "0", "-1", "WITHSCORES")
		wantEqual(w, "the tickets", queue[1]+" "+queue[3], "-1 1")
	})
}

func TestNodeThatFailedTheAcquisitionIsRepairedAtTheNextExtension(t *testing.T) {
	runKinds(t, quorumKinds, func(w *world, k kind) {
		p := w.newProcess()
		p.conns[2].inject("acquire", once, failWith(errRefused))
		p.conns[2].setRoundTrip(5 * ms) // it replies after the majority
		lease := w.lock(k.lock(p))

		time.Sleep(cadence + fewRoundTrips)
		w.nodes[0].Pause()
		time.Sleep(2 * expiry)
		w.release(lease)
	}, 3)
}

func TestLeaseSurvivesARollingRestartWhileOthersWait(t *testing.T) {
	skipIfShort(t)
	runKinds(t, quorumKinds, func(w *world, k kind) {
		opts := redlatch.Options{Expiry: 6 * time.Second}
		lease := w.lock(k.lock(w.newProcessWith(opts)))
		queue := w.waitInNewProcesses(3, k.rival, opts)

		for _, n := range w.nodes {
			n.restartEmpty()
			time.Sleep(opts.Expiry)
			w.wantLive(lease)
			w.wantWaiting(queue...)
		}
		w.release(lease)
		w.wantServedInOrder(queue, time.Second)
	}, 3, 5)
}

func TestConcurrentConfirmsDelayNeitherEachOtherNorTheRelease(t *testing.T) {
	const callers = 20
	runOn1And3(t, func(w *world) {
		lease := w.lock(w.newProcess().mutex())
		took := timed(func() { concurrently(callers, func(int) { w.wantNoError(lease.Confirm(w.ctx)) }) })
		wantBetween(w, "the time for all calls", took, 0, fewRoundTrips)

		took = timed(func() {
			concurrently(callers, func(i int) {
				if i == callers/2 {
					w.wantNoError(lease.Release(w.ctx))
				} else if err := lease.Confirm(w.ctx); err != nil {
					w.wantError(err, redlatch.ErrReleased)
				}
			})
		})
		wantBetween(w, "the time for all calls and the release", took, 0, fewRoundTrips)
	})
}
