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
