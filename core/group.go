package core

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// JoinLeases returns one lease that stands for all the given leases, as redlatch.LockAll does. It ends
// when any of them does, with the same cause, and its methods apply to all of them. A lease may be listed
// more than once. The new lease has the values of ctx.
func JoinLeases(ctx context.Context, members ...*Lease) *Lease {
	g := &leaseGroup{}
	g.init(ctx, g, nil, 0, -1)
	g.members = slices.Clone(members)

	seen := map[*Lease]bool{}
	for _, member := range members {
		if !seen[member] {
			seen[member] = true
			g.distinct = append(g.distinct, member)
			member.onEnd(g.end)
		}
	}
	return &g.Lease
}

// A leaseGroup is a [Lease] that stands for other leases. It implements leaseBackend.
type leaseGroup struct {
	Lease
	distinct []*Lease
}

func (g *leaseGroup) validUntil() (earliest time.Time) {
	for _, member := range g.distinct {
		if t := member.ValidUntil(); !t.IsZero() && (earliest.IsZero() || t.Before(earliest)) {
			earliest = t
		}
	}
	return earliest
}

func (g *leaseGroup) release(ctx context.Context) error {
	_ = g.check() // an expired member is a loss, not a release
	g.end(ErrReleased)
	return g.forAll(func(member *Lease) error { return member.Release(ctx) })
}

func (g *leaseGroup) confirm(ctx context.Context) error {
	return g.forAll(func(member *Lease) error { return member.Confirm(ctx) })
}

func (g *leaseGroup) setTTL(ctx context.Context, ttl time.Duration) error {
	return g.forAll(func(member *Lease) error { return member.Extend(ctx, ttl) })
}

func (g *leaseGroup) holdAtLeast(ctx context.Context, d time.Duration) error {
	return g.forAll(func(member *Lease) error { return member.HoldAtLeast(ctx, d) })
}

func (g *leaseGroup) holdAtMost(d time.Duration) {
	for _, member := range g.distinct {
		member.backend.holdAtMost(d)
	}
}

func (g *leaseGroup) listen() {
	for _, member := range g.distinct {
		member.onReleaseRequested(func() { g.signalReleaseRequested() })
	}
}

func (g *leaseGroup) beginRun() {
	for _, member := range g.distinct {
		member.backend.beginRun()
	}
}

func (g *leaseGroup) endRun() {
	for _, member := range g.distinct {
		member.backend.endRun()
	}
}

// forAll calls op for all members concurrently, so that together they take one round trip.
func (g *leaseGroup) forAll(op func(*Lease) error) error {
	errs := make([]error, len(g.distinct))
	var wg sync.WaitGroup
	for i, member := range g.distinct {
		wg.Add(1)
		go func() {
			defer wg.Done()
			errs[i] = op(member)
		}()
	}
	wg.Wait()
	return errors.Join(errs...)
}
