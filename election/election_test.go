package election_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/redlock"
)

func TestCanceledCandidateLeavesNoLockHeld(t *testing.T) {
	fake.CancelAtEachUse(t, func(t *testing.T, ctx context.Context) error {
		node := fake.NewNode()
		node.On("acquire", fake.After(time.Millisecond, fake.Grant(1)))
		lock := redlock.NewMutex(fake.NewEngine(t, nil, node), "leader")

		errResigned := errors.New("resigned")
		err := election.Run(ctx, lock, func(context.Context, *redlatch.Lease) error { return errResigned })
		synctest.Sleep(time.Second)
		want.Equal(t, "releases, one for each grant", node.Count("release"), node.Count("acquire"))

		if !errors.Is(err, errResigned) {
			return errors.New("the candidate did not lead")
		}
		return nil
	})
}
