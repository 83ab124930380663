package owned

import (
	"errors"
	"fmt"

	"github.com/redlatch/redlatch/core"
)

// ErrNotLocked means that the lock is free. From Renew, it can also mean that it has been revoked.
var ErrNotLocked = errors.New("not locked")

// A HeldError reports that an operation failed because of the lock's holder. It wraps [core.ErrNotAcquired].
type HeldError struct {
	Name string // the lock's name; in a [Set], it tells which member is taken

	// Holder has no Owner, Data or Token if the holder is a mutex, another library's lock, or a call that is still
	// acquiring the lock. It is the zero Record if the call could not read it, as when the lock keeps changing hands.
	Holder Record

	// SameOwner reports that Acquire or TryAcquire found the lock held by the owner that it was called with, for
	// example because an earlier call's reply was lost. The caller may rely on that lock until Holder.ValidUntil,
	// even if the earlier call returned an error, unless a request from Release or Renew is still in flight.
	// SameOwner is false if an operator has revoked the lock. For a [Set], it is true only if the owner holds every
	// member.
	SameOwner bool

	// Acquiring reports that another call is still acquiring the lock, or that the lock is changing hands. That call
	// may fail, or may be for the same owner, so it is worth trying again.
	Acquiring bool

	// Revoked reports that an operator has revoked the lock. It stays taken until its owner releases it or it expires.
	Revoked bool
}

// Error names the owner, but never includes the data.
func (e *HeldError) Error() string {
	switch {
	case e.SameOwner:
		return fmt.Sprintf("already held by the same owner, %q", e.Holder.Owner)
	case e.Acquiring:
		return "another call is still acquiring it, or it is changing hands; try again"
	case e.Revoked:
		return fmt.Sprintf("revoked from %q, but locked until it is released or expires", e.Holder.Owner)
	case e.Holder.Owner != "":
		return fmt.Sprintf("held by %q", e.Holder.Owner)
	default:
		return core.ErrNotAcquired.Error()
	}
}

// Unwrap returns [core.ErrNotAcquired].
func (e *HeldError) Unwrap() error { return core.ErrNotAcquired }

// heldErrorIn returns the HeldError that err wraps, or else the zero value.
func heldErrorIn(err error) HeldError {
	if held, ok := errors.AsType[*HeldError](err); ok {
		return *held
	}
	return HeldError{}
}

// isGone reports whether the error of a renewal or a release shows that the owner does not hold the lock.
func isGone(err error) bool {
	return errors.Is(err, ErrNotLocked) || errors.Is(err, core.ErrNotAcquired)
}
