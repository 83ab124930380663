package virtual_test

import (
	"testing"

	"github.com/redlatch/redlatch/admin"
)

// A revoked holder may still be working, so its slot must not go to anyone else.
func TestRevokedHolderKeepsItsSlot(t *testing.T) {
	run(t, 1, func(w *world) {
		permits := w.newProcess().permits(2, 3)
		revoked := w.lock(permits)
		state, err := admin.Inspect(w.ctx, permits)
		w.check(err)
		w.check(admin.Revoke(w.ctx, permits, state.Holders[0].ID))

		other := w.newProcess().permits(1, 3)
		if next := w.tryLock(other); next.Slot() == revoked.Slot() {
			w.Errorf("both holders have slot %d", next.Slot())
		}
		w.wantBusy(other)
	})
}
