package virtual_test

// These tests are about how long each of a lock's keys lasts, whatever its purpose.

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
)

// wantKeysToLast checks that each node has the given keys until the deadline, and for at most TokenRetention and
// the allowance for drift after it.
func (w *world) wantKeysToLast(when string, keys []string, deadline time.Time) {
	w.Helper()
	left := time.Until(deadline)
	for _, n := range w.nodes {
		for _, key := range keys {
			what := fmt.Sprintf("%s, the TTL of %q on node %d", when, key, n.Index)
			wantBetween(w, what, n.ttl(key), left-ms, left+left/50+retention+time.Second)
		}
	}
}

func TestEveryKeyLastsAsLongAsItsHolder(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		lease := w.lock(k.lock(w.newProcess()))
		lease.Token()
		keys := w.nodes[0].lockKeys()
		w.wantKeysToLast("after Lock", keys, lease.ValidUntil())
		time.Sleep(4 * cadence)
		w.wantKeysToLast("after some extensions", keys, lease.ValidUntil())

		next := w.wait(w.withTTL(k.rival(w.newProcess()), time.Minute))
		w.release(lease)
		lease = next.granted(fewRoundTrips)
		keys = w.nodes[0].lockKeys()
		w.wantKeysToLast("after a hand-over", keys, lease.ValidUntil())

		w.mustSucceed(lease.Extend(w.ctx, 90*time.Second))
		time.Sleep(fewRoundTrips)
		w.wantKeysToLast("after Extend", keys, lease.ValidUntil())

		w.revoke(k.lock(w.newProcess()))
		w.wantKeysToLast("after a revocation", keys, lease.ValidUntil())
	})
}

func TestEveryKeyLastsAsLongAsItsOwner(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		record := w.own(p, "alice", time.Minute)
		keys := w.nodes[0].lockKeys()
		w.wantKeysToLast("after the acquisition", keys, record.ValidUntil)

		record, err := p.owned().Renew(w.ctx, "alice", 100*time.Second)
		w.mustSucceed(err)
		time.Sleep(fewRoundTrips)
		w.wantKeysToLast("after Renew", keys, record.ValidUntil)
	})
}

func TestShortLivedHolderShortensNoKeyOfASharedLock(t *testing.T) {
	const short = 300 * ms
	permits := func(n int) func(*process) redlatch.Locker {
		return func(p *process) redlatch.Locker { return p.permits(n, 5) }
	}

	visits := map[string]func(w *world, shared, rival redlatch.Locker){
		"expires":  func(w *world, l, _ redlatch.Locker) { w.lock(w.withTTL(l, short)) },
		"releases": func(w *world, l, _ redlatch.Locker) { w.release(w.lock(w.withTTL(l, short))) },
		"is extended": func(w *world, l, _ redlatch.Locker) {
			w.lock(w.with(l, redlatch.LockOptions{Expiry: short}))
			time.Sleep(short)
		},
		"shortens its TTL": func(w *world, l, _ redlatch.Locker) {
			w.mustSucceed(w.lock(w.withTTL(l, time.Minute)).Extend(w.ctx, short))
		},
		"has a minimum hold time": func(w *world, l, _ redlatch.Locker) {
			w.release(w.lock(redlatch.HoldAtLeast(l, short)))
		},
		"is revoked": func(w *world, l, _ redlatch.Locker) {
			w.lock(w.withTTL(l, short))
			holders := w.inspect(l).Holders
			visitor := slices.IndexFunc(holders, func(h admin.Holder) bool { return h.Label == "visitor" })
			w.mustSucceed(admin.Revoke(w.ctx, l, holders[visitor].ID))
		},
		"comes from the queue": func(w *world, l, rival redlatch.Locker) {
			blocker := w.wait(rival)
			call := w.wait(w.withTTL(l, short))
			w.wantWaiting(call)
			blocker.cancel()
			call.granted(fewRoundTrips)
		},
	}

	for _, k := range []kind{
		reader,
		{name: "one permit", lock: permits(1), rival: permits(5)},
		{name: "two permits", lock: permits(2), rival: permits(5)},
	} {
		for name, visit := range visits {
			runNamed(t, k.name+" that "+name, 1, func(w *world) {
				lease := w.lock(w.withTTL(k.lock(w.newProcess()), time.Minute))
				keys := w.nodes[0].lockKeys()

				visit(w, k.lock(w.newLabeledProcess("visitor")), k.rival(w.newProcess()))
				w.wantKeysToLast("after the visit", keys, lease.ValidUntil())
				time.Sleep(2 * short)
				w.wantNoError(lease.Confirm(w.ctx))
			})
		}
	}
}
