package virtual_test

// These tests are about the grace period of a replica that has been promoted. Package transport has more.

import (
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/tests/sim"
)

// The simulation checks this without a guard.
func TestHolderStopsBeforeAPromotedReplicaGrantsItsLock(t *testing.T) {
	opts := redlatch.Options{RestartGuard: expiry}
	runAllKinds(t, func(w *world, k kind) {
		time.Sleep(2 * expiry)
		lease := w.lock(k.lock(w.newProcessWith(opts)))
		next := w.wait(k.rival(w.newProcessWith(opts)))

		w.eachNode(func(n *node) { n.FailOver(sim.KeepNone) })
		time.Sleep(tuning.GracePeriod - fewRoundTrips)
		w.wantEnded(lease, redlatch.ErrLost)
		w.wantWaiting(next)
		w.release(next.granted(tuning.GracePeriodAfterGap)) // which applies if the failover has broken a poll
	})
}

func TestLeaseSurvivesAFailoverThatKeepsItsLock(t *testing.T) {
	runAllLeases(t, func(w *world, k kind) {
		lease := w.lock(k.lock(w.newProcess()))
		w.eachNode(func(n *node) { n.FailOver(sim.KeepAll) })
		time.Sleep(cadence)
		w.wantLive(lease)
		w.release(lease)
	})
}

func TestOnlyAPrimaryThatWasAReplicaCountsAsPromoted(t *testing.T) {
	for name, isPromoted := range map[string]bool{"promoted": true, "never a replica": false} {
		runNamed(t, name, 1, func(w *world) {
			if isPromoted {
				w.nodes[0].FailOver(sim.KeepAll)
			}
			w.wantFree(w.newProcess().mutex())

			p := w.newProcess()
			p.inject("acquire", once, failWith(errRefused))
			w.wantError(w.tryLockError(p.mutex()), errNode)
			if isPromoted {
				w.wantGracePeriod(p.mutex())
				time.Sleep(tuning.GracePeriodAfterGap)
			}
			w.wantFree(p.mutex())
		})
	}
}

// A former primary reports the ID of its successor, and not that this was promoted.
func TestCheckOnAReplicaDoesNotIntroduceItsPrimary(t *testing.T) {
	run(t, 1, func(w *world) {
		w.usesScriptCaches = true
		p := w.newProcess()
		w.lock(p.Mutex("held"))
		p.replaceInfo("check", "replication", "role:slave master_replid:abc")
		time.Sleep(2 * tuning.GracePeriod)

		p.replaceInfo("acquire", "replication", "role:master master_replid:abc master_replid2:def second_repl_offset:1")
		w.wantGracePeriod(p.mutex())
	})
}

// The new primary has no replica yet.
func TestLockWithMinReplicasWaitsForTheEndOfAGracePeriod(t *testing.T) {
	run(t, 1, func(w *world) {
		direct := adaptEach(func(c *conn) core.Scripter { return c.link })
		p := w.newProcessOn(direct, redlatch.Options{MinReplicas: 1})
		w.wantFree(p.mutex())

		w.nodes[0].FailOver(sim.KeepAll)
		w.nodes[0].SetReplicationLag(time.Second) // longer than WAIT waits
		next := w.wait(p.mutex())
		w.nodes[0].SetReplicationLag(0)
		w.release(next.granted(tuning.GracePeriod + timeout))
	})
}
