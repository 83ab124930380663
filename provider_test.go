package redlatch_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

const ms = time.Millisecond

var errWork = errors.New("the work failed")

func newProvider(t *testing.T, node *fake.Node) *redlatch.Provider {
	t.Helper()
	locks, err := redlatch.New(nil, node)
	want.NoError(t, err)
	t.Cleanup(func() { _ = locks.Close() })
	return locks
}

func lockErr(ctx context.Context, l redlatch.Locker) error { return fake.Go(ctx, l.Lock).Err() }

func TestNewChecksItsArguments(t *testing.T) {
	_, err := redlatch.New(&redlatch.Options{Expiry: ms}, fake.NewNode())
	want.ErrorIs(t, err, redlatch.ErrInvalid)
}

func TestPingAcquiresAndReleasesAReadLock(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		locks := newProvider(t, node)
		want.NoError(t, locks.Ping(t.Context()))
		want.Equal(t, "mode", node.Last("acquire").Arg(2), "read")
		want.Equal(t, "keys", node.Last("acquire").Keys, node.Last("release").Keys) // all have a hash tag
		want.Equal(t, "released key", node.Last("release").Keys[0], "redlatch-ping{redlatch-ping}:redlatch:rw")

		node.On("acquire", fake.Loading)
		want.ErrorContains(t, locks.Ping(t.Context()), "LOADING")
	})
}

func TestShutdownKeepsLeasesAndCloseEndsThem(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		locks := newProvider(t, fake.NewNode())
		lease := fake.Lock(t, locks.Mutex("m"))

		want.ErrorIs(t, locks.Shutdown(fake.Timeout(t, time.Second)), context.DeadlineExceeded)
		want.NoError(t, lease.Context().Err())
		want.NoError(t, locks.Close())
		want.ErrorIs(t, context.Cause(lease.Context()), redlatch.ErrReleased, redlatch.ErrClosed)
	})
}
