package redlatch_test

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

const reservedName = "m{m}:redlatch:state"

var longName = strings.Repeat("é", engine.MaxKeySize/2+1)

var badTTL = redlatch.LockOptions{TTL: -1}

// A forbiddenNode fails the test if anything is sent to it.
type forbiddenNode struct{ t *testing.T }

func (n forbiddenNode) Eval(_ context.Context, _ string, keys, _ []string) (any, error) {
	n.t.Errorf("a script was sent for the keys %q", keys)
	return nil, errors.New("NOPERM nothing should be sent")
}

func (n forbiddenNode) EvalSha(ctx context.Context, _ string, keys, args []string) (any, error) {
	return n.Eval(ctx, "", keys, args)
}

func newForbiddenProvider(t *testing.T) *redlatch.Provider {
	locks, err := redlatch.New(nil, forbiddenNode{t})
	want.NoError(t, err)
	t.Cleanup(func() { locks.Close() })
	return locks
}

func errorOf[T any](_ T, err error) error { return err }

// Checks docs/guarantees.md#locks-keep-to-their-own-keys.
func TestEveryOperationOnAnInvalidLockFails(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		ctx, locks := t.Context(), newForbiddenProvider(t)
		m, goodTTL := locks.Mutex("m"), redlatch.LockOptions{TTL: time.Second}
		work := func(context.Context) error { panic("the function was called") }

		for message, invalid := range map[string]redlatch.Locker{
			`mutex "m{m}:redlatch:state"`:                            locks.Mutex(reservedName).With(goodTTL),
			`rw "m{m}:redlatch:state"`:                               locks.RWMutex(reservedName).RLocker(),
			`semaphore "m{m}:redlatch:state"`:                        locks.Semaphore(reservedName, 1).Locker(),
			`éé...": invalid configuration: its key has 16386 bytes`: locks.Mutex(longName).With(goodTTL),
			`rw "éé`:                        locks.RWMutex(longName).With(goodTTL).RLocker(),
			`semaphore "éé`:                 locks.Semaphore(longName, 2).With(goodTTL).LockerN(2),
			"TTL is -1ns":                   m.With(badTTL).With(goodTTL),
			"Expiry is 1ns":                 locks.RWMutex("m").With(redlatch.LockOptions{Expiry: 1}).RLocker(),
			"the limit is 0":                locks.Semaphore("s", 0).With(goodTTL).LockerN(1),
			"cannot acquire 2 permits":      locks.Semaphore("s", 1).LockerN(2),
			"the hold time is 0s":           redlatch.HoldAtLeast(m, 0),
			"30ns; it must be at least 1ms": redlatch.HoldAtLeast(m, 30),
			"at most 8760h":                 redlatch.HoldAtMost(m, 9000*time.Hour),
			"the Locker is nil":             redlatch.WaitForReady(nil),
			`lock "": invalid`:              redlatch.Within((*redlatch.Mutex)(nil), 0),
			`lock "m": invalid`:             redlatch.HoldAtMost(m, -1),
		} {
			wrapped := redlatch.WaitForReady(redlatch.Within(redlatch.HoldAtLeast(invalid, time.Second), time.Second))
			for _, l := range []redlatch.Locker{invalid, wrapped} {
				for _, err := range []error{
					errorOf(l.Lock(ctx)),
					errorOf(l.TryLock(ctx)),
					redlatch.Do(ctx, l, work),
					errorOf(redlatch.LockAll(ctx, locks.Mutex("a"), l)),
					election.Run(ctx, l, nil),
					errorOf(admin.Inspect(ctx, l)),
				} {
					want.ErrorIs(t, err, redlatch.ErrInvalid)
					want.ErrorContains(t, err, message)
				}
			}
		}
	})
}

func TestHugeNameIsRefusedWithoutACopy(t *testing.T) {
	ctx, locks, name := t.Context(), newForbiddenProvider(t), strings.Repeat("x", 20<<20)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)

	mutex, ownedLock := locks.Mutex(name), locks.OwnedLock(name)
	for _, err := range []error{
		errorOf(redlatch.LockAll(ctx, redlatch.HoldAtMost(mutex, time.Second), mutex)),
		errorOf(locks.Semaphore(name, 1).Available(ctx)),
		admin.Revoke(ctx, mutex, "id"),
		errorOf(ownedLock.Acquire(ctx, "owner", time.Second, nil)),
		errorOf(ownedLock.Renew(ctx, "owner", time.Second)),
		errorOf(ownedLock.Get(ctx)),
		ownedLock.Release(ctx, "owner"),
	} {
		want.ErrorIs(t, err, redlatch.ErrInvalid)
	}

	runtime.ReadMemStats(&after)
	want.Equal(t, "the name was copied", after.TotalAlloc-before.TotalAlloc >= uint64(len(name)), false)
}

func TestKeyOfTheLargestSizeIsValid(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		locks, err := redlatch.New(&redlatch.Options{KeyPrefix: "p"}, fake.NewNode())
		want.NoError(t, err)
		defer locks.Close()

		name := strings.Repeat("x", engine.MaxKeySize)
		want.NoError(t, errorOf(locks.Mutex(name[1:]).TryLock(t.Context())))
		want.ErrorIs(t, errorOf(locks.Mutex(name).TryLock(t.Context())), redlatch.ErrInvalid)
	})
}

func TestWatchRejectsAnIntervalWithoutAUnit(t *testing.T) {
	var errs []error
	for _, err := range election.Watch(fake.Timeout(t, time.Second), newForbiddenProvider(t).Mutex("m"), 30) {
		errs = append(errs, err)
	}
	want.Equal(t, "results", len(errs), 1)
	want.ErrorIs(t, errors.Join(errs...), redlatch.ErrInvalid)
}

// A mockLocker always returns the same lease.
type mockLocker struct {
	*redlatch.Mutex
	lease *redlatch.Lease
}

func (m mockLocker) Lock(context.Context) (*redlatch.Lease, error)    { return m.lease, nil }
func (m mockLocker) TryLock(context.Context) (*redlatch.Lease, error) { return m.lease, nil }

func TestEmptyLeaseOfAMockIsInvalid(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		ctx, locks := t.Context(), newProvider(t, fake.NewNode())
		work := func(context.Context) error { panic("the function was called") }

		for _, lease := range []*redlatch.Lease{nil, {}} {
			mock := mockLocker{locks.Mutex("m"), lease}
			want.ErrorIs(t, redlatch.Do(ctx, mock, work), redlatch.ErrNotRun)
			for _, err := range []error{
				redlatch.Do(ctx, mock, work),
				redlatch.Do(ctx, redlatch.HoldAtMost(mock, time.Second), work),
				errorOf(redlatch.LockAll(ctx, locks.Mutex("a"), mock)),
				election.Run(ctx, mock, nil),
				lease.Release(ctx),
			} {
				want.ErrorIs(t, err, redlatch.ErrInvalid)
				want.ErrorContains(t, err, "redlatchtest")
			}
		}
	})
}

func TestInvalidSemaphoreCannotBeCounted(t *testing.T) {
	locks := newForbiddenProvider(t)
	for _, s := range []*redlatch.Semaphore{
		locks.Semaphore("s", 0), locks.Semaphore(reservedName, 1), locks.Semaphore("s", 1).With(badTTL),
	} {
		want.ErrorIs(t, errorOf(s.Available(t.Context())), redlatch.ErrInvalid)
	}
}

func TestOwnedLockWithAReservedNameIsInvalid(t *testing.T) {
	ctx, lock := t.Context(), newForbiddenProvider(t).OwnedLock(reservedName)
	for _, err := range []error{
		errorOf(lock.Acquire(ctx, "ada", time.Minute, nil)),
		errorOf(lock.TryAcquire(ctx, "ada", time.Minute, nil)),
		errorOf(lock.Renew(ctx, "ada", time.Minute)),
		lock.Release(ctx, "ada"),
		errorOf(lock.ForceRelease(ctx)),
		errorOf(lock.Get(ctx)),
	} {
		want.ErrorIs(t, err, redlatch.ErrInvalid)
	}
}
