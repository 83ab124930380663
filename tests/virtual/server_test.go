package virtual_test

// These tests are about servers that are full, are moving a slot, have restarted, or have replicas.

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/tests/sim"
)

func (w *world) startTrouble(trouble sim.Fault) (end func()) {
	w.eachNode(func(n *node) { n.StartRejecting(trouble) })
	return func() { w.eachNode(func(n *node) { n.StopRejecting(trouble) }) }
}

// Checks docs/guarantees.md#a-lease-survives-an-outage.
func TestHoldersAndWaitersCarryOnWhenTheNodesAreFull(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		opts := redlatch.Options{Expiry: 3 * time.Second}
		lease, newcomer := w.lock(k.lock(w.newProcessWith(opts))), w.newProcess()
		w.wantBusy(k.rival(newcomer))
		queue := w.waitInNewProcesses(3, k.rival, opts)

		w.startTrouble(sim.OutOfMemory)
		time.Sleep(2 * opts.Expiry)
		queue[0].cancel()
		w.release(lease)
		w.wantServedInOrder(queue[1:], fewRoundTrips)

		w.wantNodeError(w.tryLockError(k.lock(newcomer)), "OOM")
		time.Sleep(retention)
		w.wantNoKeys()
	})
}

// While one node is down, the others keep renewing the marks that tell them apart.
func TestLeaseSurvivesFullNodesBesideADeadOne(t *testing.T) {
	run(t, 3, func(w *world) {
		w.nodes[2].Crash(sim.KeepAll)
		p := w.newProcess()
		lease := w.lock(p.mutex())

		w.startTrouble(sim.OutOfMemory)
		time.Sleep(3 * tuning.MarkTTL)
		w.release(lease)
		wantBetween(w, "marks written", p.conns[0].calls("mark"), 4, 8)
	})
}

func TestUnusableNodeCausesNoRetryStorm(t *testing.T) {
	const guard = 10 * time.Minute
	for name, tt := range map[string]struct {
		fail      func(*node)
		perMinute int // calls to the unusable node that a lease may cost
	}{
		"full":    {func(n *node) { n.restartEmpty(); n.StartRejecting(sim.OutOfMemory) }, 15},
		"guarded": {(*node).restartEmpty, 15},
		"dead":    {func(n *node) { n.Crash(sim.KeepAll) }, 15},

		// Retransmissions are limited to MaxResendsInFlight per read timeout, however many leases there are.
		"hung": {(*node).Pause, 20 + 60*tuning.MaxResendsInFlight/int(timeout/time.Second)},
	} {
		runNamed(t, name, 3, func(w *world) {
			time.Sleep(2 * guard)
			opts := redlatch.Options{RestartGuard: guard, DisableLossChecks: true} // check_test.go counts those
			p, other := w.newProcessWith(opts), w.newProcessWith(opts)
			w.wantFree(p.mutex())
			w.wantFree(other.mutex())
			tt.fail(w.nodes[0])

			unusable, healthy := p.conns[0].calls(anyScript), p.conns[1].calls(anyScript)
			lease := w.lock(p.mutex())
			time.Sleep(time.Minute)
			wantEqual(w, "a lease's calls to a healthy node", p.conns[1].calls(anyScript)-healthy, 7)
			wantBetween(w, "its calls to the unusable node", p.conns[0].calls(anyScript)-unusable, 1, tt.perMinute)

			// A waiter polls every 400 ms on average.
			next := w.wait(other.mutex())
			time.Sleep(20 * time.Second)
			wantBetween(w, "a waiter's calls to a healthy node", other.conns[1].calls(anyScript), 30, 90)
			wantBetween(w, "its calls to the unusable node", other.conns[0].calls(anyScript), 1, 90+tt.perMinute/3)

			w.release(lease)
			w.release(next.granted(fewRoundTrips))
		})
	}
}

func TestLeaseIsExtendedWhileItsSlotIsMigrated(t *testing.T) {
	for _, guard := range []time.Duration{0, expiry} {
		runNamedAllKinds(t, fmt.Sprint("guard ", guard), func(w *world, k kind) {
			time.Sleep(2 * guard)
			p := w.newProcessWith(redlatch.Options{RestartGuard: guard})
			lease := w.lock(k.lock(p))

			finishMigration := w.startTrouble(sim.SlotMigrating)
			time.Sleep(3*expiry + time.Second)
			w.wantLive(lease)
			wantEqual(w, "extensions per node", p.calls("extend"), 9*len(w.nodes))

			// A release names the queue's keys, which do not exist, so it has to wait for the migration.
			w.wantMessage(lease.Release(w.ctx), "TRYAGAIN")
			next := w.wait(k.lock(p))
			time.Sleep(time.Second)
			finishMigration()
			w.release(next.granted(2 * tuning.MaxBackoff))
		})
	}
}

func (w *world) newGuardedProcess(guard time.Duration) *process {
	return w.newProcessWith(redlatch.Options{Expiry: 5 * time.Second, RestartGuard: guard})
}

func (w *world) wantGuardMismatch(l redlatch.Locker) {
	w.Helper()
	err := w.wait(redlatch.WaitForReady(l)).result(noDelay)
	w.wantError(err, redlatch.ErrInvalid, errNode)
	w.wantMessage(err, "Options.RestartGuard")
}

// A server reports its uptime in whole seconds, so the test restarts it at several points within a second.
// Checks docs/guarantees.md#with-restartguard-a-node-may-lose-its-data.
func TestRestartedNodeGrantsNothingUntilTheGuardIsOver(t *testing.T) {
	const guard = 10 * time.Second
	runAllKinds(t, func(w *world, k kind) {
		for _, fraction := range []time.Duration{0, 500 * ms, 950 * ms} {
			holder, other := w.newGuardedProcess(guard), w.newGuardedProcess(guard)
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Minute + fraction)))
			w.lock(k.lock(holder))
			holder.kill()
			w.eachNode((*node).restartEmpty)

			time.Sleep(guard - fewRoundTrips)
			w.wantNodeError(w.tryLockError(k.rival(other)), "GUARDED")
			time.Sleep(time.Second)
			w.wantFree(k.rival(other))
		}
	})
}

// The server's uptime is then negative.
func TestGuardOutlastsAClockThatIsSetBack(t *testing.T) {
	const guard, setback = 10 * time.Second, time.Minute
	runAllKinds(t, func(w *world, k kind) {
		p := w.newGuardedProcess(guard)
		w.eachNode((*node).restartEmpty)
		w.stepClocks(-setback)

		w.wantNodeError(w.tryLockError(k.lock(p)), "GUARDED")
		time.Sleep(setback + guard + time.Second)
		w.wantFree(k.lock(p))
	})
}

// Another client's release reserves the lock for the waiter, but the waiter cannot claim it.
func TestGuardAppliesToAWaiterWhoseTurnHasCome(t *testing.T) {
	const guard = 10 * time.Second
	runKinds(t, allKinds, func(w *world, k kind) {
		time.Sleep(time.Minute)
		lease := w.lock(k.lock(w.newGuardedProcess(guard)))
		next := w.wait(k.rival(w.newGuardedProcess(guard)))
		w.nodes[0].restart(sim.KeepAll, 0)

		w.release(lease)
		time.Sleep(guard - 2*fewRoundTrips)
		w.wantWaiting(next)
		w.release(next.granted(time.Second + maxPoll + tuning.GracePeriod))
	}, 1)
}

func TestClientsMustAgreeOnTheGuardWhileTheLockIsInUse(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		time.Sleep(time.Minute)
		lease := w.lock(k.lock(w.newGuardedProcess(10 * time.Second)))
		for range 2 {
			w.wantGuardMismatch(k.lock(w.newGuardedProcess(20 * time.Second)))
			w.wantGuardMismatch(k.lock(w.newGuardedProcess(0)))
			time.Sleep(time.Minute)
		}
		w.release(lease)
	})
}

func TestGuardCanBeTurnedOnAndOff(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		time.Sleep(time.Minute)
		guarded, unguarded := w.newGuardedProcess(10*time.Second), w.newGuardedProcess(0)
		lease := w.lock(k.lock(unguarded))
		next := w.wait(k.rival(guarded))
		time.Sleep(cadence)
		w.release(lease)

		lease = next.granted(fewRoundTrips)
		lease.Token()
		w.release(lease)

		// The calls that are rejected must not keep the guard in force.
		for range retention / time.Second {
			w.wantGuardMismatch(k.lock(unguarded))
			time.Sleep(time.Second)
		}
		w.wantFree(k.lock(unguarded))
	})
}

func TestGuardNeedsTheNodesUptime(t *testing.T) {
	run(t, 3, func(w *world) {
		time.Sleep(time.Minute)
		unguarded, guarded := w.newGuardedProcess(0), w.newGuardedProcess(10*time.Second)
		unguarded.inject(anyScript, always, withoutCommand("INFO"))
		w.wantFree(unguarded.mutex())

		guarded.conns[0].inject(anyScript, always, withoutCommand("INFO"))
		w.wantFree(guarded.mutex())
		guarded.conns[1].inject(anyScript, always, withoutCommand("INFO"))
		w.wantNodeError(w.wait(redlatch.WaitForReady(guarded.mutex())).result(noDelay), "INFO")
	})
}

func TestNoTTLMayExceedTheGuard(t *testing.T) {
	run(t, 1, func(w *world) {
		time.Sleep(time.Minute)
		p := w.newGuardedProcess(10 * time.Second)
		_, err := p.Mutex("m").With(redlatch.LockOptions{TTL: 11 * time.Second}).TryLock(w.ctx)
		w.wantError(err, redlatch.ErrInvalid)
		_, err = p.OwnedLock("m").TryAcquire(w.ctx, "alice", 11*time.Second, nil)
		w.wantError(err, redlatch.ErrInvalid)

		lease := w.lock(w.withTTL(p.mutex(), 10*time.Second))
		w.wantError(lease.Extend(w.ctx, 11*time.Second), redlatch.ErrInvalid)
	})
}

// A replicatedConn is a connection to a primary whose replicas may fall behind.
type replicatedConn struct {
	*conn
	upToDate, waits atomic.Int64
}

func (c *replicatedConn) PipelineAndWait(ctx context.Context, calls []core.Call, replicas int, limit time.Duration) (
	[]any, int, error) {
	replies, err := c.Pipeline(ctx, calls)
	if err != nil || replies[0] == core.ErrNoScript {
		return replies, replicas, err
	}

	c.waits.Add(1)
	if int(c.upToDate.Load()) < replicas {
		time.Sleep(limit)
	}
	return replies, int(c.upToDate.Load()), nil
}

// newReplicatedProcess returns a process that requires two replicas, which each of its primaries has.
func (w *world) newReplicatedProcess() (p *process, primaries []*replicatedConn) {
	p = w.newProcessOn(adaptEach(func(c *conn) core.Scripter {
		primary := &replicatedConn{conn: c}
		primary.upToDate.Store(2)
		primaries = append(primaries, primary)
		return primary
	}), redlatch.Options{MinReplicas: 2})
	return p, primaries
}

// Checks docs/guarantees.md#with-minreplicas-a-failover-grants-no-lock-twice.
func TestGrantWithoutEnoughReplicasIsUndone(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p, primaries := w.newReplicatedProcess()
		for _, primary := range primaries {
			primary.upToDate.Store(1)
		}
		w.wantNodeError(w.tryLockError(k.lock(p)), "MinReplicas")
		wantEqual(w, "attempts", p.calls("acquire"), len(w.nodes))
		w.wantNoKeys()

		call := w.wait(redlatch.WaitForReady(k.lock(p)))
		for _, primary := range primaries[len(primaries)/2:] { // a majority is enough
			primary.upToDate.Store(2)
		}
		w.release(call.granted(timeout))
	})
}

func TestExtensionWithoutEnoughReplicasDoesNotCount(t *testing.T) {
	runKinds(t, allKinds, func(w *world, k kind) {
		p, primaries := w.newReplicatedProcess()
		lease := w.lock(k.lock(p))
		deadline := lease.ValidUntil()

		primaries[0].upToDate.Store(1)
		w.wantMessage(lease.Confirm(w.ctx), "MinReplicas")
		w.awaitEnd(lease)
		wantEqual(w, "the end of the lease", time.Now(), deadline)
	}, 1)
}

func TestOtherWritesWaitForReplicasToo(t *testing.T) {
	run(t, 1, func(w *world) {
		p, primaries := w.newReplicatedProcess()
		lease := w.lock(w.withTTL(p.mutex(), time.Minute))
		deadline := lease.ValidUntil()
		lock := p.OwnedLock("owned")
		_, err := lock.TryAcquire(w.ctx, "alice", time.Minute, nil)
		w.mustSucceed(err)
		wantEqual(w, "waits for a mutex and an owned lock", primaries[0].waits.Load(), 3)

		primaries[0].upToDate.Store(0)
		w.wantError(lease.Extend(w.ctx, 2*time.Minute), errNode)
		wantEqual(w, "the deadline", lease.ValidUntil(), deadline)
		_, err = lock.Renew(w.ctx, "alice", time.Minute)
		w.wantError(err, errNode)

		// A refusal or a release that a failover forgets does no harm.
		w.wantBusy(p.mutex())
		w.release(lease)
		w.wantNoError(lock.Release(w.ctx, "alice"))
	})
}

func TestBatchNeedsOnlyOneWaitForReplicas(t *testing.T) {
	run(t, 1, func(w *world) {
		p, primaries := w.newReplicatedProcess()
		leases := w.lockEach(p, numberedNames("lock-", 200))
		waits := primaries[0].waits.Load()
		wantEqual(w, "waits", int(waits), p.conns[0].roundTrips())
		wantBetween(w, "waits for 200 locks", waits, 1, 50)

		w.releaseEach(leases)
		wantEqual(w, "waits for releases", primaries[0].waits.Load()-waits, 0)
	})
}

// The guard is stored with the lock, so a node that restarts empty no longer knows that clients must use it.
func TestNodesThatKeptTheirDataStillRequireTheGuard(t *testing.T) {
	runKinds(t, quorumKinds, func(w *world, k kind) {
		time.Sleep(time.Minute)
		lease := w.lock(k.lock(w.newGuardedProcess(10 * time.Second)))
		w.nodes[0].restartEmpty()

		w.wantGuardMismatch(k.rival(w.newGuardedProcess(0)))
		wantEqual(w, "the attempt has left a holder", w.nodes[0].exists(k.holdersKey), false)
		w.release(lease)
	}, 3)
}
