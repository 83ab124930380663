package engine

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/redlatch/redlatch/core"
)

// CheckDeadlock returns an error that wraps [core.ErrDeadlock] if the live leases that ctx carries leave no room for
// r, so that Lock would wait for them. Lock checks that itself.
//
// If r is a read lock and ctx carries only read leases on it, CheckDeadlock returns nil. Lock still fails if a writer
// is queued, because that writer is waiting for those leases.
func (r *Resource) CheckDeadlock(ctx context.Context) error {
	if own := r.leasesIn(ctx); !r.hasRoomBeside(own) {
		return r.Wrap(deadlockError(own[0]))
	}
	return nil
}

// leasesIn returns the live leases that ctx carries on the same lock as r. Each appears once.
func (r *Resource) leasesIn(ctx context.Context) (own []*lockLease) {
	for lease := range lockLeasesIn(ctx, r.SameLock) {
		if !slices.Contains(own, lease) {
			own = append(own, lease)
		}
	}
	return own
}

// lockLeasesIn yields the live leases that ctx carries on the locks that match, some perhaps more than once. It
// examines only those, because a context may carry thousands of others.
func lockLeasesIn(ctx context.Context, matches func(*Resource) bool) iter.Seq[*lockLease] {
	return func(yield func(*lockLease) bool) {
		for backend := range core.LeaseBackends(ctx) {
			lease, ok := backend.(*lockLease)
			isWanted := ok && matches(lease.held.resource) && lease.lease.Context().Err() == nil
			if isWanted && !yield(lease) {
				return
			}
		}
	}
}

// hasRoomBeside reports whether r can be acquired while the given leases on the same lock are held.
func (r *Resource) hasRoomBeside(leases []*lockLease) bool {
	// A reader has a Weight of 0, and shares the lock only with other readers.
	heldWeight, readers := 0, 0
	for _, lease := range leases {
		weight := lease.held.resource.spec.Weight
		heldWeight += weight
		if weight == 0 {
			readers++
		}
	}

	if r.spec.Weight == 0 {
		return heldWeight == 0
	}
	return readers == 0 && heldWeight+r.spec.Weight <= r.spec.Capacity
}

func deadlockError(own *lockLease) error {
	return fmt.Errorf("%w: the context carries a lease on the same lock (token %d); "+
		"lock it again only after Do or Run has returned, or see WithoutLeases for another goroutine",
		core.ErrDeadlock, own.token)
}
