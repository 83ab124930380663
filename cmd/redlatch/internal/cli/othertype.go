package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/core/engine"
)

// A typeCheckedLock is a mutex or a reader-writer lock that cannot be acquired while its name is held as the other of
// these types. The two do not exclude each other, although users of flock expect that.
//
// Each job checks while it holds its own lock, so of two that start together, at least one finds the other.
type typeCheckedLock struct {
	redlatch.Locker
	other redlatch.Locker

	// otherKey is the name in Lua of a key that exists while other is held, and that cannot be the application's.
	otherKey string
}

// refuseOtherType wraps lock, which is the job's, in a typeCheckedLock.
func (s *session) refuseOtherType(j *job, lock redlatch.Locker) redlatch.Locker {
	switch {
	case j.permits > 0: // a limit on the readers may well have their name
		return lock
	case j.read || j.write:
		return typeCheckedLock{lock, s.locks.Mutex(j.name), "stateKey"}
	default:
		return typeCheckedLock{lock, s.locks.RWMutex(j.name), "holdersKey"}
	}
}

func (l typeCheckedLock) Lock(ctx context.Context) (*redlatch.Lease, error) {
	return l.acquire(ctx, l.Locker.Lock)
}

func (l typeCheckedLock) TryLock(ctx context.Context) (*redlatch.Lease, error) {
	return l.acquire(ctx, l.Locker.TryLock)
}

func (l typeCheckedLock) acquire(
	ctx context.Context, lock func(context.Context) (*redlatch.Lease, error),
) (*redlatch.Lease, error) {
	lease, err := lock(ctx)
	if err != nil {
		return nil, err
	}
	if err := l.checkOther(ctx); err != nil {
		_ = lease.Release(ctx) // the monitor reports a failure
		return nil, err
	}
	return lease, nil
}

// checkOther returns an error if the other lock is held, or if the nodes cannot tell.
func (l typeCheckedLock) checkOther(ctx context.Context) error {
	// Inspect copies the value of a mutex's key, which may be the application's, and large.
	if exists, err := l.otherKeyExists(ctx); err != nil || !exists {
		return err
	}

	state, err := admin.Inspect(ctx, l.other)
	switch {
	case isWrongType(err): // the key is a semaphore's, or the application's
		return nil
	case err != nil:
		return err
	case state.Held && !state.Holders[0].Foreign: // a foreign holder may only be a value of the application's
		return exitErrorf(exitUsage, "the command was not started, because %s %q is held: a mutex and a reader-writer "+
			"lock do not exclude each other, so pass --read or --write to all jobs with this name or to none",
			state.Type, state.Name)
	default:
		return nil
	}
}

// otherKeyExists asks a majority of the nodes, and reports whether any of them has the key.
func (l typeCheckedLock) otherKeyExists(ctx context.Context) (bool, error) {
	resource, err := engine.Resolve(l.other)
	if err != nil {
		return false, err
	}
	script := resource.Spec().Kind.Script(fmt.Sprintf("return redis.call('EXISTS', %s)", l.otherKey))
	results, err := resource.Run(ctx, engine.RunRequest{Script: script, ReadOnly: true})
	return slices.ContainsFunc(results, func(r engine.Result) bool { return r.Value == int64(1) }), err
}
