package owned

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/failure"
)

// A Set is several owned locks that are acquired, renewed and released together. Nothing about the set is stored, so
// each member remains an ordinary [Lock], and the members may be in different slots of a Redis Cluster. A Set is
// stateless and safe for concurrent use.
//
// Its methods work on all members concurrently, so they take about as many round trips as those of a Lock, and have the
// same errors. The records that they return are in the order of the arguments of [All].
//
// Renew and Release read the data of every member. Those replies may be large, so beyond 256 members the reads can take
// a few more round trips. The call times out if the network needs more than [core.Options].Timeout for 256 of them.
type Set struct{ locks []*Lock }

// All returns the set of the given locks. It does not contact the nodes. If there are no locks or more than
// [MaxSetSize], if one is nil, or if a name is listed twice, every operation returns [core.ErrInvalid] before anything
// is sent.
func All(locks ...*Lock) *Set { return &Set{slices.Clone(locks)} }

// TryAcquire acquires all the locks for owner, or none, as [Lock.TryAcquire] does for one. Each gets ttl and data. If
// any is taken, the error wraps a [*HeldError] that names one of those.
//
// After any error, it is safe to call again. A failed call undoes only what it has acquired itself. If the process dies
// during the call, the locks expire within three times [core.Options].Timeout, unless it dies in the last round trip.
// Then owner may keep some or all of them for ttl.
//
// If owner already holds all the locks, the HeldError has SameOwner and describes the lock that expires first;
// [Set.Renew] returns all the records. If owner holds only some and the rest are free, it names one of owner's, without
// SameOwner. Then call again without that lock, and finally renew the whole set. Do not release the set, because
// another call may be relying on those locks. An error that names owner and has Revoked is about a revoked lock
// instead.
func (s *Set) TryAcquire(ctx context.Context, owner string, ttl time.Duration, data []byte) ([]Record, error) {
	return s.acquire(ctx, (*acquireCall).try, owner, ttl, data)
}

// Acquire is like [Set.TryAcquire], but waits for other holders as [Lock.Acquire] does. It does not wait if owner holds
// any of the locks when it is called, or gets the one that it is waiting for.
//
// Callers whose sets overlap do not deadlock, whatever the order of the locks. A caller waits in the queue of one lock
// at a time. Meanwhile it keeps others out of those that it already has, for 100 ms plus a few round trips at each
// wait, and for up to three quarters of [core.Options].Timeout in all. A set can starve if its locks are never free
// together, which is likelier the larger it is. Give ctx a deadline.
func (s *Set) Acquire(ctx context.Context, owner string, ttl time.Duration, data []byte) ([]Record, error) {
	return s.acquire(ctx, (*acquireCall).wait, owner, ttl, data)
}

// size returns the number of locks. It is 0 for a nil Set.
func (s *Set) size() int {
	if s == nil {
		return 0
	}
	return len(s.locks)
}

func (s *Set) resources() []*engine.Resource {
	resources := make([]*engine.Resource, len(s.locks))
	for i, l := range s.locks {
		resources[i] = l.resource
	}
	return resources
}

// checkMembers returns an error if the set is empty, or has something that is not a lock.
func (s *Set) checkMembers() error {
	if s.size() == 0 {
		return fmt.Errorf("redlatch: owned.All: %w: no locks were given", core.ErrInvalid)
	}
	if i := slices.IndexFunc(s.locks, func(l *Lock) bool { return l == nil || l.resource == nil }); i >= 0 {
		return fmt.Errorf("redlatch: owned.All: %w: lock %d is nil or zero", core.ErrInvalid, i)
	}
	return nil
}

// check returns an error if the set is too large or has a name twice, or if checkArguments returns one for any lock.
func (s *Set) check(checkArguments func(*Lock) error) error {
	if len(s.locks) > MaxSetSize {
		return fmt.Errorf("redlatch: owned.All: %w: the set has %d locks; it may have at most %d",
			core.ErrInvalid, len(s.locks), MaxSetSize)
	}

	isListed := make(map[string]bool, len(s.locks))
	for _, l := range s.locks {
		if err := checkArguments(l); err != nil {
			return err
		}
		if isListed[l.Name()] {
			return l.invalidf("it is listed twice in owned.All")
		}
		isListed[l.Name()] = true
	}
	return nil
}

// concurrently calls f for all items at once, and returns the errors that are not nil, in the order of the items.
func concurrently[T any](items []T, f func(i int, item T) error) []error {
	errs := make([]error, len(items))
	var wg sync.WaitGroup
	for i, item := range items {
		if i == len(items)-1 { // a single lock needs no goroutine
			errs[i] = f(i, item)
			break
		}
		wg.Go(func() { errs[i] = f(i, item) })
	}
	wg.Wait()
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

// splitErrors separates the errors which show that the owner does not hold a lock from those that leave it open.
func splitErrors(errs []error) (gone, failed []error) {
	for _, err := range errs {
		if isGone(err) {
			gone = append(gone, err)
		} else {
			failed = append(failed, err)
		}
	}
	return gone, failed
}

// summarize joins the errors of several locks. The message has only the first few, because a set may be large.
func summarize(errs []error) error {
	const maxShown = 3

	switch {
	case len(errs) == 1:
		return errs[0]
	case len(errs) <= maxShown:
		return failure.Join(errs...)
	default:
		message := fmt.Sprintf("%v; and %d more", failure.Join(errs[:maxShown]...), len(errs)-maxShown)
		return failure.WithMessage(errors.Join(errs...), message)
	}
}
