package engine_test

import (
	"context"
	"errors"
	"testing"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/redlock"
	"github.com/redlatch/redlatch/semaphore"
)

type wrappedLocker struct{ core.Locker }

func (w wrappedLocker) Unwrap() core.Locker { return w.Locker }

func TestDeadlock(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		eng := fake.NewEngine(t, nil, node)
		m, rw := redlock.NewMutex(eng, "m"), redlock.NewRWMutex(eng, "m")
		s := semaphore.New(eng, "m", 2)
		twoPermits := s.LockerN(2)

		type held = []core.Locker
		for name, tt := range map[string]struct {
			held      held
			wanted    core.Locker
			deadlocks bool
		}{
			"same mutex":            {held{m}, m, true},
			"further out":           {held{m, rw}, m, true},
			"wrapped":               {held{m}, wrappedLocker{m}, true},
			"another engine":        {held{m}, newMutex(t, nil, node), true},
			"another server":        {held{m}, newMutex(t, nil, fake.NewNode()), false},
			"another name":          {held{m}, redlock.NewMutex(eng, "other"), false},
			"another type":          {held{m}, twoPermits, false},
			"reader after reader":   {held{rw.RLocker()}, rw.RLocker(), false},
			"writer after reader":   {held{rw.RLocker()}, rw, true},
			"reader after writer":   {held{rw}, rw.RLocker(), true},
			"last permit":           {held{s.Locker()}, s.Locker(), false},
			"one permit too many":   {held{s.Locker(), s.Locker()}, s.Locker(), true},
			"two permits after one": {held{s.Locker()}, twoPermits, true},
		} {
			ctx := t.Context()
			for _, l := range tt.held {
				lease := fake.Lock(t, l)
				ctx = lease.Bind(lease.Bind(ctx)) // a lease that is carried twice counts once
			}
			want.Equal(t, name, errors.Is(resourceOf(tt.wanted).CheckDeadlock(ctx), core.ErrDeadlock), tt.deadlocks)
		}
	})
}

func TestLockDetectsDeadlockOnlyWhileTheLeaseIsCarriedAndLive(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		m := newMutex(t, &core.Options{Observer: events.Observe}, fake.NewNode())
		group := core.JoinLeases(t.Context(), fake.Lock(t, m))
		ctx := context.WithoutCancel(group.Context())

		want.ErrorIs(t, fake.Go(ctx, m.Lock).Err(), core.ErrDeadlock)
		want.Equal(t, "events", events.Summary(observe.NotAcquired), []string{"not acquired: deadlock"})
		want.NoError(t, fake.Go(core.WithoutLeases(ctx), m.Lock).Err())

		want.NoError(t, group.Release(t.Context()))
		want.NoError(t, fake.Go(ctx, m.Lock).Err())
	})
}

func TestSecondReadLockDoesNotWait(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		rw := redlock.NewRWMutex(fake.NewEngine(t, nil, node), "m")
		reading := fake.Lock(t, rw.RLocker()).Context()
		fake.Go(reading, rw.RLock).Lease(t)

		node.On("acquire", fake.Refuse)
		want.ErrorIs(t, fake.Go(reading, rw.RLock).Err(), core.ErrDeadlock)
	})
}
