package engine

import (
	"context"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

// Callers check earlier that the engine is open, so only a race with Close gets this far.
func TestNothingJoinsAnEngineThatHasBegunToClose(t *testing.T) {
	life := newLifecycle()
	life.beginClose()

	held := newHeldSet(life, func() Instant { return Instant{} }, false)
	want.Equal(t, "the lock was added", held.add(&heldLock{}), false)

	r := &Resource{spec: &Spec{}, keys: []string{"key"}, timing: &defaultTiming}
	_, err := newQueueSet(life).join(&caller{resource: r, ctx: context.Background()})
	want.ErrorIs(t, err, errEngineClosed)
}

// Each of many owned releases is admitted in this way, so none may copy the held locks.
func TestReleaseDuringShutdownIsAdmittedWithoutAllocating(t *testing.T) {
	e := &Engine{life: newLifecycle()}
	e.held = newHeldSet(e.life, func() Instant { return Instant{} }, false)
	lock := &heldLock{}
	e.held.add(lock)
	defer e.held.remove(lock)
	e.life.beginShutdown()

	allocations := testing.AllocsPerRun(10, func() {
		if !e.admitRelease() {
			t.Fatal("the release was refused")
		}
		e.life.endUserWork()
	})
	want.Equal(t, "allocations", allocations, 0)
}
