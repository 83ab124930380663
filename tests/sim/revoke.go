package sim

import (
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
)

// revoke takes a lock from one of its holders, as an operator may at any time: the next one must
// not have it before that one has lost it.
func (w *worker) revoke(d door) {
	s, err := admin.Inspect(w.life, d.Locker)
	if err == nil && len(s.Holders) > 0 {
		if err = admin.Revoke(w.life, d.Locker, s.Holders[w.rng.IntN(len(s.Holders))].ID); err == nil {
			w.run.stats.Revoked.Add(1)
		}
	}
	w.sound(d.request.Name, err)
}

// confirm asks whether a lease is held; if it is, that is not about to end.
func (w *worker) confirm(d door, lease *redlatch.Lease) {
	began, wall := time.Now(), w.client.Wall.Now()
	err := lease.Confirm(w.life)
	w.sound(d.request.Name, err)
	left := time.Until(lease.ValidUntil())
	took := max(time.Since(began), w.client.Wall.Now().Sub(wall)) // a lease ends by either clock (seed 27000004)
	if err == nil && lease.Context().Err() == nil && left < w.run.expiry(w.client)/2-took && !w.client.Killed() {
		w.run.fail("%s: confirmed, and the lease ends in %v", d.request.Name, left)
	}
}
