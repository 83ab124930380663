package virtual_test

import (
	"testing"

	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/tests/sim"
)

func TestReplicaDoesNotCallALockFree(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		l := k.lock(w.newProcess())
		lease := w.lock(l)
		end := w.startTrouble(sim.NodeDemoted)
		w.onlyHolder(l)
		end()
		w.release(lease)

		defer w.startTrouble(sim.NodeDemoted)()
		_, err := admin.Inspect(w.ctx, l)
		w.wantNodeError(err, "READONLY")
	})
}

func TestFreeLockCanBeInspectedOnAPrimaryThatRefusesWrites(t *testing.T) {
	run(t, 1, func(w *world) {
		defer w.startTrouble(sim.DiskFailed)()
		w.wantNoError(errorOf(admin.Inspect(w.ctx, w.newProcess().mutex())))
	})
}
