package virtual_test

// These tests are about the checks by which a holder learns that the nodes have lost its lock.

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/tests/sim"
)

// withoutChecks is for holders that must not notice a loss before their next extension.
var withoutChecks = redlatch.Options{DisableLossChecks: true}

// runAllLeases is like runAllKinds, once with automatic extension and once with a fixed TTL of a minute.
func runAllLeases(t *testing.T, test func(w *world, k kind)) {
	t.Run("automatic", func(t *testing.T) { runAllKinds(t, test) })
	t.Run("fixed TTL", func(t *testing.T) {
		runAllKinds(t, func(w *world, k kind) {
			automatic := k.lock
			k.lock = func(p *process) redlatch.Locker { return w.withTTL(automatic(p), time.Minute) }
			test(w, k)
		})
	})
}

func TestHolderNoticesWithinASecondThatAMajorityLostItsLock(t *testing.T) {
	runAllLeases(t, func(w *world, k kind) {
		lease := w.lock(k.lock(w.newProcess()))
		time.Sleep(2300 * ms)
		for _, n := range w.nodes[len(w.nodes)/2:] {
			n.restartEmpty()
		}

		wantBetween(w, "time until the loss", w.awaitEnd(lease), 0, tuning.CheckInterval)
		w.wantEnded(lease, redlatch.ErrLost)
		time.Sleep(fewRoundTrips)
		wantEqual(w, "a node still has the lock", w.nodes[0].exists(k.holdersKey), false)
	})
}

func TestChecksEndNoLeaseUnlessAMajorityIsRuledOut(t *testing.T) {
	runKinds(t, quorumKinds, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(w.withTTL(k.lock(p), time.Minute))
		deadline := lease.ValidUntil()
		w.nodes[0].restartEmpty()
		w.nodes[1].Crash(sim.KeepAll)
		time.Sleep(5 * time.Second)
		w.nodes[2].Pause()
		time.Sleep(5 * time.Second)

		w.wantLive(lease)
		wantEqual(w, "the deadline", lease.ValidUntil(), deadline)

		// The restart adds a check of all locks, unless one is in flight, and another that is to restore the TTL.
		wantBetween(w, "checks of the node that lacks the lock", p.conns[0].calls("check"), 10, 12)
	}, 3)
}

// The address leads to a replica that has not synchronized yet, and later to the primary again.
func TestOnlyAPrimaryCanSayThatALockIsMissing(t *testing.T) {
	runAllLeases(t, func(w *world, k kind) {
		lease := w.lock(k.lock(w.newProcess()))
		w.eachNode((*node).restartEmpty)
		promote := w.startTrouble(sim.NodeDemoted)

		w.wantMessage(lease.Confirm(w.ctx), "READONLY")
		w.wantMessage(lease.HoldAtLeast(w.ctx, 2*time.Minute), "READONLY")
		time.Sleep(cadence + time.Second)
		w.wantLive(lease)

		promote()
		wantBetween(w, "time until the loss", w.awaitEnd(lease), 0, tuning.CheckInterval+fewRoundTrips)
	})
}

func TestLossIsNoticedOnAFullServerWithoutTouchingTheNextHolder(t *testing.T) {
	runKinds(t, allKinds, func(w *world, k kind) {
		lease, n := w.lock(k.lock(w.newProcess())), w.nodes[0]
		n.restartEmpty()
		n.storeForeignHolder(k, 10*time.Second)
		w.startTrouble(sim.OutOfMemory)

		took := w.awaitEnd(lease)
		wantBetween(w, "time until the loss", took, 0, tuning.CheckInterval+fewRoundTrips)
		wantBetween(w, "the next holder's TTL", n.ttl(k.holdersKey)+took, 10*time.Second-2*ms, 10*time.Second)
	}, 1)
}

func TestCheckLeavesAnotherLibrarysPersistentKeyAlone(t *testing.T) {
	run(t, 1, func(w *world) {
		w.allowsPersistentKey = true
		lease, n := w.lock(w.newProcess().mutex()), w.nodes[0]
		n.do("SET", "m", foreignID)

		w.awaitEnd(lease)
		time.Sleep(time.Second)
		wantEqual(w, "keys deleted", n.do("DEL", "m"), any(1))
	})
}

func TestChecksDoNotWaitForReplicas(t *testing.T) {
	run(t, 1, func(w *world) {
		p, primaries := w.newReplicatedProcess()
		w.lock(p.mutex())
		time.Sleep(5 * time.Second)
		wantEqual(w, "checks", p.calls("check"), 5)
		wantEqual(w, "waits, including that of the grant", primaries[0].waits.Load(), 1)
	})
}

func TestChecksDoNotPileUpOnAStalledServer(t *testing.T) {
	runAdapters(t, 1, func(w *world, adapt adapter) {
		p := w.newProcessOn(adapt, redlatch.Options{})
		w.lockEach(p, numberedNames("lock-", 100))

		var inUse atomic.Int64
		p.inject("check", always, func(b batch) ([]any, error) {
			inUse.Add(1)
			defer inUse.Add(-1)
			return b.send()
		})
		w.nodes[0].Pause()
		defer w.nodes[0].Resume()
		time.Sleep(timeout)

		most := int64(tuning.MaxChecksPerInterval)
		if _, isBatched := adapt(p.conns)[0].(core.Pipeliner); isBatched {
			most = 1
		}
		wantBetween(w, "connections in use", inUse.Load(), 1, most+tuning.MaxCheckResendsInFlight)
	})
}
