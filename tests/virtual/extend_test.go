package virtual_test

// These tests are about Lease.Extend and the Renew of an owned lock during faults.

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/tests/sim"
)

// runExtenders runs test on one node and on three, for each lock whose holder sets its TTL. The lock is held with
// a TTL of one minute.
func runExtenders(t *testing.T, test func(w *world, extend func(time.Duration) error, k kind)) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(w.withTTL(k.lock(p), time.Minute))
		time.Sleep(fewRoundTrips)
		test(w, func(ttl time.Duration) error { return lease.Extend(w.ctx, ttl) }, k)
	})
	runNamedOn1And3(t, "owned", func(w *world) {
		p := w.newProcess()
		w.own(p, "alice", time.Minute)
		test(w, func(ttl time.Duration) error { return errorOf(p.owned().Renew(w.ctx, "alice", ttl)) }, mutex)
	})
}

// holderTTL returns the time that the only holder has left on the node that keeps it longest. The key of a shared lock
// may outlast it.
func (w *world) holderTTL(k kind) (longest time.Duration) {
	if k.name == mutex.name {
		return w.timeUntilFree(k)
	}
	for _, n := range w.nodes {
		if entry := n.list("ZRANGE", k.holdersKey, "0", "0", "WITHSCORES"); len(entry) == 2 {
			expiresAt, _ := strconv.ParseInt(entry[1], 10, 64)
			longest = max(longest, time.UnixMilli(expiresAt).Sub(n.Clock.Now()))
		}
	}
	return longest
}

func TestTTLCanBeChangedDuringIncidents(t *testing.T) {
	for _, trouble := range []sim.Fault{sim.OutOfMemory, sim.SlotMigrating} {
		t.Run(string(trouble), func(t *testing.T) {
			runExtenders(t, func(w *world, extend func(time.Duration) error, k kind) {
				w.startTrouble(trouble)
				for _, ttl := range []time.Duration{90 * time.Second, 5 * time.Second} {
					w.mustSucceed(extend(ttl))
					time.Sleep(fewRoundTrips)
					wantBetween(w, "the TTL", w.holderTTL(k), ttl-2*fewRoundTrips, ttl)
				}
			})
		})
	}
}

func TestExtendAndRenewOutlastABriefOutage(t *testing.T) {
	for _, trouble := range []sim.Fault{sim.NodeDemoted, sim.ServerBusy} {
		t.Run(string(trouble), func(t *testing.T) {
			runExtenders(t, func(w *world, extend func(time.Duration) error, k kind) {
				const outage = 2 * time.Second
				time.AfterFunc(outage, w.startTrouble(trouble))
				took := timed(func() { w.mustSucceed(extend(90 * time.Second)) })
				wantBetween(w, "the time taken", took, outage, timeout+fewRoundTrips)
				wantBetween(w, "the TTL", w.holderTTL(k), 89*time.Second, 90*time.Second)
			})
		})
	}
}

func TestExtendAndRenewRetryOnlyTemporaryFailuresAndOnlyForTimeout(t *testing.T) {
	for trouble, retriedFor := range map[sim.Fault]time.Duration{sim.NodeDemoted: timeout, sim.Unauthorized: 0} {
		t.Run(string(trouble), func(t *testing.T) {
			runExtenders(t, func(w *world, extend func(time.Duration) error, _ kind) {
				w.startTrouble(trouble)
				took := timed(func() { w.wantError(extend(time.Minute), errNode) })
				wantBetween(w, "the time taken", took, retriedFor, retriedFor+2*fewRoundTrips)
			})
		})
	}
}

func TestRetriesOfExtendAndRenewEndWithTheirContext(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		lease := w.lock(w.withTTL(p.Mutex("fixed"), time.Minute))
		w.own(p, "alice", time.Minute)
		w.startTrouble(sim.NodeDemoted)

		took := timed(func() {
			w.wantError(lease.Extend(w.withTimeout(time.Second), time.Minute), context.DeadlineExceeded, errNode)
			_, err := p.owned().Renew(w.withTimeout(time.Second), "alice", time.Minute)
			w.wantError(err, context.DeadlineExceeded, errNode)
		})
		wantEqual(w, "the time taken", took, 2*time.Second)
	})
}

func TestRetriesOfExtendEndWithTheLease(t *testing.T) {
	run(t, 1, func(w *world) {
		lease := w.lock(w.withTTL(w.newProcess().mutex(), 100*ms))
		w.startTrouble(sim.NodeDemoted)
		took := timed(func() { w.wantError(lease.Extend(w.ctx, time.Minute), redlatch.ErrLost, redlatch.ErrExpired) })
		wantBetween(w, "the time taken", took, 90*ms, 500*ms)
	})
}

func TestEmptyReplicaCannotSayThatTheLockIsGone(t *testing.T) {
	runExtenders(t, func(w *world, extend func(time.Duration) error, k kind) {
		w.doAll("DEL", k.holdersKey)
		w.startTrouble(sim.NodeDemoted)
		w.wantNodeError(extend(time.Minute), "READONLY")
	})
}

func TestFixedTTLSurvivesARollingRestart(t *testing.T) {
	const ttl = 4 * time.Second
	runKinds(t, []kind{mutex, writer, reader}, func(w *world, k kind) {
		lease := w.lock(w.withTTL(k.lock(w.newProcess()), ttl))
		for _, n := range w.nodes {
			n.restartEmpty()
			for range 2 {
				w.mustSucceed(lease.Extend(w.ctx, ttl))
				time.Sleep(2 * time.Second)
			}
			wantEqual(w, "holders on the restarted node", len(n.holders(k)), 1)
		}

		w.wantBusy(k.rival(w.newProcess()))
		if k.name != reader.name {
			w.wantTokenOnMajority(k, lease.Token())
		}
		w.release(lease)
	}, 3)
}

func TestFixedTTLIsRestoredOnlyForTheTimeThatRemains(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*world, *redlatch.Lease)
		endsAt time.Duration
	}{
		"unchanged": {func(*world, *redlatch.Lease) {}, time.Minute},
		"extended twice": {func(w *world, lease *redlatch.Lease) {
			w.mustSucceed(lease.Extend(w.ctx, 90*time.Second))
			time.Sleep(time.Second)
			w.mustSucceed(lease.Extend(w.ctx, 10*time.Second))
		}, 11 * time.Second},
		"with a minimum hold time": {func(w *world, lease *redlatch.Lease) {
			w.mustSucceed(lease.HoldAtLeast(w.ctx, 90*time.Second))
		}, 90 * time.Second},
	} {
		for _, k := range quorumKinds {
			runNamed(t, k.name+" "+name, 3, func(w *world) {
				start, n := time.Now(), w.nodes[2]
				n.storeForeignHolder(k, 3*time.Second) // which delays the repair
				lease := w.lock(w.withTTL(k.lock(w.newProcess()), time.Minute))
				tt.change(w, lease)

				time.Sleep(5 * time.Second)
				endsAt := time.Since(start) + n.ttl(k.holdersKey)
				wantBetween(w, "the end of the restored TTL", endsAt, tt.endsAt, tt.endsAt+3*fewRoundTrips)
				w.nodes[0].Crash(sim.KeepAll)
				w.wantNoError(lease.Extend(w.ctx, time.Minute))
			})
		}
	}
}

func TestOwnedLockIsNotRepaired(t *testing.T) {
	run(t, 3, func(w *world) {
		p := w.newProcess()
		w.nodes[2].storeForeignHolder(mutex, time.Second)
		p.inject("commit", once, delayRequest(50*ms)) // time enough for a repair to start
		w.mustSucceed(errorOf(p.owned().TryAcquire(w.ctx, "alice", time.Minute, nil)))
		wantEqual(w, "attempts on the node that refused", p.conns[2].calls("acquire"), 1)
	})
}

// Checks docs/guarantees.md#a-ttl-changes-only-on-request.
func TestLateCopyOfAnOlderExtendChangesNothing(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(w.withTTL(k.lock(p), time.Minute))
		w.mustSucceed(lease.Extend(w.ctx, 90*time.Second))
		time.Sleep(fewRoundTrips)
		older := p.sentCalls("setttl")
		w.mustSucceed(lease.Extend(w.ctx, 5*time.Second))
		time.Sleep(fewRoundTrips)

		w.replay(older)
		wantBetween(w, "the TTL", w.holderTTL(k), 5*time.Second-2*fewRoundTrips, 5*time.Second)
		w.wantLive(lease)
	})
}

func TestLateCopyOfTheAcquireDoesNotUndoAnExtend(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease, stray := w.lockWithStrayCopy(p, w.withTTL(k.lock(p), time.Minute))
		w.mustSucceed(lease.Extend(w.ctx, 5*time.Second))
		time.Sleep(fewRoundTrips)

		w.replay(stray)
		wantBetween(w, "the TTL", w.holderTTL(k), 5*time.Second-2*fewRoundTrips, 5*time.Second)
		w.wantLive(lease)
	})
}

func TestEveryConcurrentExtendMovesTheDeadline(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(w.withTTL(k.lock(p), time.Second))
		p.inject("setttl", once, delayReply(100*ms))
		first := w.inBackground(func() error { return lease.Extend(w.ctx, time.Minute) })

		p.inject("setttl", always, failWith(errors.New("NOPERM denied")))
		w.wantError(lease.Extend(w.ctx, time.Minute), errNode)
		w.wantNoError(first.result(time.Second))
		wantBetween(w, "the validity", time.Until(lease.ValidUntil()), 59*time.Second, time.Minute)
	})
}

func TestRestoredLockLastsAsLongAsOnTheOtherNodes(t *testing.T) {
	wantSameTTL := func(w *world) {
		time.Sleep(fewRoundTrips)
		ttl := w.nodes[0].ttl("m")
		wantBetween(w, "the restored TTL", w.nodes[2].ttl("m"), ttl-fewRoundTrips, ttl+fewRoundTrips)
	}
	runNamed(t, "retried Extend", 3, func(w *world) {
		p := w.newProcess()
		lease := w.lock(w.withTTL(p.mutex(), time.Minute))
		time.Sleep(fewRoundTrips)
		w.nodes[2].restartEmpty()
		for _, c := range p.conns[:2] {
			c.inject("setttl", once, dropRequest)
		}
		w.mustSucceed(lease.Extend(w.ctx, 10*time.Second))
		wantSameTTL(w)
	})
	runNamed(t, "minimum hold time", 3, func(w *world) {
		lease := w.lock(w.withTTL(w.newProcess().mutex(), time.Minute))
		w.mustSucceed(lease.Extend(w.ctx, 10*time.Second))
		time.Sleep(fewRoundTrips)
		w.nodes[2].restartEmpty()
		w.mustSucceed(lease.HoldAtLeast(w.ctx, 80*time.Second))
		wantSameTTL(w)
	})
}

func TestRenewDoesNotBelieveANodeThatHasJustBecomeAnEmptyReplica(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		w.own(p, "alice", time.Minute)
		p.inject("renew", once, before(func() {
			w.doAll("DEL", "m")
			w.startTrouble(sim.NodeDemoted)
		}))
		w.wantError(errorOf(p.owned().Renew(w.ctx, "alice", time.Minute)), errNode)
	})
}

func TestStaleReplicaCannotSayThatTheLockHasAnotherOwner(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		record := w.own(p, "bob", time.Minute)
		w.startTrouble(sim.NodeDemoted) // on the new primary, the lock may have passed to alice

		w.wantOwner(record) // "redlatch ls" must work on a replica, and for a user that may only read
		w.wantError(errorOf(p.owned().Renew(w.ctx, "alice", time.Minute)), errNode)
		w.wantError(p.owned().Release(w.ctx, "alice"), errNode)
	})
}
