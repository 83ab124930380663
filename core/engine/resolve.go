package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/values"
)

// Resolve follows the Unwrap methods of l, and returns the Resource at the end of the chain. It returns nil if the
// chain ends in another Locker, such as a wrapper that has no Unwrap method.
//
// The error wraps [core.ErrInvalid] if the lock is nil or invalid. Code that does more with a Locker than to call its
// methods must check it first, so that nothing is sent for such a lock.
func Resolve(l core.Locker) (*Resource, error) {
	for !values.IsNil(l) {
		switch layer := l.(type) {
		case *Resource:
			return layer, layer.Err()
		case invalidLock:
			return nil, layer.err
		case interface{ Unwrap() core.Locker }:
			l = layer.Unwrap()
		default:
			return nil, nil
		}
	}
	return nil, fmt.Errorf("redlatch: %w", invalidf("the Locker is nil"))
}

// CheckLease passes on the results of Lock or TryLock, for a Locker that the application may have written. It turns a
// nil or zero lease into an error that wraps [core.ErrInvalid].
func CheckLease(lease *core.Lease, err error) (*core.Lease, error) {
	if err != nil {
		return nil, err
	}
	if cause := context.Cause(lease.Context()); errors.Is(cause, failure.ErrEmptyLease) {
		return nil, cause
	}
	return lease, nil
}

// Invalid returns a Locker whose every operation fails with err, which must wrap [core.ErrInvalid]. It is for a
// function that wraps any Locker, and was given a bad argument. See also [Resource.Invalidf].
func Invalid(name string, err error) core.Locker {
	return invalidLock{name, fmt.Errorf("redlatch: lock %q: %w", name, err)}
}

type invalidLock struct {
	name string
	err  error
}

func (l invalidLock) Name() string                                 { return l.name }
func (l invalidLock) Lock(context.Context) (*core.Lease, error)    { return nil, l.err }
func (l invalidLock) TryLock(context.Context) (*core.Lease, error) { return nil, l.err }
