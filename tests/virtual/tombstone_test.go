package virtual_test

// These tests deliver a copy of an acquire call after its release.

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/tests/sim"
)

const tombstoneTTL = 2 * time.Minute

func (k kind) tombstonesKey() string { return k.keyPrefix + "tombstones" }

// wantOnlyTombstones checks that the mutex has no other key on any node.
func (w *world) wantOnlyTombstones() {
	w.Helper()
	for _, n := range w.nodes {
		wantEqual(w, "the keys", strings.Join(n.lockKeys(), " "), mutex.tombstonesKey())
	}
}

// lockWithStrayCopy acquires a free lock by a retransmission. The first copy is lost, unless the test replays it.
func (w *world) lockWithStrayCopy(p *process, l redlatch.Locker) (*redlatch.Lease, []sentCall) {
	w.Helper()
	w.wantFree(l)
	p.inject("acquire", once, dropRequest)
	lease := w.lock(l)

	var stray []sentCall
	for _, c := range p.conns {
		sent := c.sentCalls("acquire")
		stray = append(stray, sent[len(sent)-1])
	}
	return lease, stray
}

// Checks docs/guarantees.md#late-requests-do-no-harm.
func TestReleasedLockStaysFreeWhateverOtherHoldersDo(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p, other := w.newProcess(), w.newProcess()
		lease, stray := w.lockWithStrayCopy(p, w.withTTL(k.lock(p), time.Hour))
		w.release(lease)
		wantEqual(w, "releases per node, with the first lease's", p.calls("release")/len(w.nodes), 2)
		w.mustSucceed(p.Close())

		w.wantFree(k.rival(other))
		lease = w.lock(k.rival(other))
		lease.Token()
		w.replay(stray)
		wantEqual(w, "waiters", len(w.nodes[0].queue(k)), 0)
		w.release(lease)

		time.Sleep(tombstoneTTL - time.Second)
		w.replay(stray)
		w.wantFree(k.rival(other))
		time.Sleep(time.Second)
		w.wantNoKeys()
	})
}

func TestStrayCopyOfARefusedAttemptDoesNotTakeTheLock(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		w.wantFree(k.lock(p))
		lease := w.lock(k.rival(w.newProcess()))
		p.inject("acquire", once, delayRequest(2*time.Second))
		w.wantBusy(k.lock(p))
		w.release(lease)

		time.Sleep(2 * time.Second)
		w.wantFree(k.rival(w.newProcess()))
	})
}

// After a stall, the node runs the copies that have piled up in any order, some of them after the release.
func TestStallCausesNoContention(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		w.wantFree(k.lock(p))
		p.inject("acquire", once, delayRequest(750*ms))
		w.eachNode((*node).Pause)
		time.AfterFunc(700*ms, func() { w.eachNode((*node).Resume) })

		for range 10 {
			w.wantFree(k.lock(p))
			w.wantFree(k.rival(p))
		}
	})
}

// Checks docs/guarantees.md#late-requests-do-no-harm.
func TestReleasedOwnedLockStaysFree(t *testing.T) {
	for name, release := range map[string]func(*world, *process) error{
		"Release":      func(w *world, p *process) error { return p.owned().Release(w.ctx, "alice") },
		"ForceRelease": func(w *world, p *process) error { return errorOf(p.owned().ForceRelease(w.ctx)) },
	} {
		runNamedOn1And3(t, name, func(w *world) {
			p, other := w.newProcess(), w.newProcess()
			w.own(p, "alice", time.Hour)
			makeRoom := w.startTrouble(sim.OutOfMemory)
			w.mustSucceed(release(w, other))
			time.Sleep(fewRoundTrips)
			makeRoom()
			w.wantFree(other.mutex())

			time.Sleep(tombstoneTTL - time.Second)
			w.replay(p.sentCalls("acquire"))
			w.replay(p.sentCalls("commit"))
			w.wantFree(other.mutex())
		})
	}
}

func TestTombstoneIsStoredWhenTheNodesAreFull(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease, stray := w.lockWithStrayCopy(p, k.lock(p))
		makeRoom := w.startTrouble(sim.OutOfMemory)
		w.release(lease)
		makeRoom()

		w.replay(stray)
		w.wantFree(k.rival(p))
	})
}

func TestTombstoneAccompaniesAMinimumHoldTime(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease, stray := w.lockWithStrayCopy(p, k.lock(p))
		w.mustSucceed(lease.HoldAtLeast(w.ctx, time.Second))
		w.release(lease)
		w.wantBusy(k.rival(p))

		time.Sleep(time.Second)
		w.replay(stray)
		w.wantFree(k.rival(p))
	})
}

func TestTombstoneDoesNotProlongTheGuard(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		time.Sleep(time.Minute)
		p := w.newGuardedProcess(10 * time.Second)
		lease, _ := w.lockWithStrayCopy(p, k.lock(p))
		w.release(lease)

		time.Sleep(retention)
		wantEqual(w, "there is a tombstone", w.nodes[0].exists(k.tombstonesKey()), true)
		w.wantFree(k.lock(w.newGuardedProcess(0)))
	})
}

func TestOldTombstonesAreRemovedAHundredAtATime(t *testing.T) {
	run(t, 1, func(w *world) {
		n, p, key := w.nodes[0], w.newProcess(), mutex.tombstonesKey()
		for i := range 150 {
			n.do("ZADD", key, strconv.FormatInt(n.Clock.Now().UnixMilli(), 10), fmt.Sprint("old-", i))
		}
		n.do("PEXPIRE", key, "60000")

		for _, want := range []int{51, 2, 3} {
			w.own(p, "alice", time.Hour)
			w.mustSucceed(p.owned().Release(w.ctx, "alice"))
			wantEqual(w, "tombstones", n.do("ZCARD", key), any(want))
		}
	})
}
