package redlatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// LockAll takes all of the locks or none. It takes them in an order of its own, so that two
// callers with the same locks cannot deadlock. If it fails, a [HoldAtLeast] member that it had
// taken stays closed for its time.
//
// The lease that it returns ends when the lease of any member ends, with the same cause. Call
// Release in that case, too: it releases every member, even if one fails. ValidUntil is the
// earliest deadline of the members, and Asked closes when any member's does. Token is 0;
// Members has the leases with their tokens.
//
// A mutex given twice is taken once, and so is one side of a reader-writer lock. LockAll
// returns [ErrInvalid] for a semaphore given twice, for both sides of one reader-writer lock,
// and for two different locks of the same kind and name; [ErrLost] if a member is lost while
// LockAll waits for the others; and [ErrDeadlock], before it takes anything, if ctx carries
// the lease of a member.
//
// LockAll also returns [ErrInvalid] for a third-party [Locker] with the name of another one,
// since both may be the same lock.
func LockAll(ctx context.Context, ls ...Locker) (lease *Lease, err error) {
	order, err := sorted(ls)
	if err != nil {
		return nil, err
	}
	for _, l := range ls {
		if err := deadlock(ctx, l); err != nil {
			return nil, err
		}
	}
	a := &all{}
	var whole *Lease
	whole, a.finish = NewLease(ctx, Claim{Release: a.release, ValidUntil: a.validUntil, Confirm: a.confirm, Listen: a.listen})
	whole.members = make([]*Lease, len(ls))
	waiting, giveUp := context.WithCancel(ctx)
	defer giveUp()
	defer context.AfterFunc(whole.context(), giveUp)()
	defer func() {
		if lease == nil { // even if a Locker panics
			err = errors.Join(err, a.releaseMembers(ctx))
		}
	}()
	for _, group := range order {
		member, err := ls[group[0]].Lock(waiting)
		if err != nil && ctx.Err() == nil {
			err = cmp.Or(context.Cause(whole.context()), err)
		}
		if err != nil {
			return nil, err
		}
		a.taken = append(a.taken, member)
		held := member.Context()
		a.stops = append(a.stops, context.AfterFunc(held, func() { a.finish(context.Cause(held)) }))
		for _, i := range group {
			whole.members[i] = member
		}
	}
	a.check()
	if lost := context.Cause(whole.context()); lost != nil {
		return nil, lost
	}
	return whole, nil
}

// all is what is behind LockAll's lease.
type all struct {
	taken  []*Lease // the members, each once, in the order they were taken
	stops  []func() bool
	finish context.CancelCauseFunc // ends the composite lease; only its first call counts
}

// check ends the composite lease if a member's has ended.
func (a *all) check() {
	for _, m := range a.taken {
		if held := m.Context(); held.Err() != nil {
			a.finish(context.Cause(held))
		}
	}
}

// validUntil returns the earliest of the members' deadlines.
func (a *all) validUntil() (earliest time.Time) {
	a.check()
	for _, m := range a.taken {
		if until := m.ValidUntil(); earliest.IsZero() || !until.IsZero() && until.Before(earliest) {
			earliest = until
		}
	}
	return earliest
}

// confirm confirms all members, together.
func (a *all) confirm(ctx context.Context) error {
	errs := make([]error, len(a.taken))
	var wg sync.WaitGroup
	for i, m := range a.taken {
		wg.Go(func() { errs[i] = m.Confirm(ctx) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (a *all) listen(ask func()) {
	for _, m := range a.taken {
		m.wonders(ask)
	}
}

func (a *all) release(ctx context.Context) error {
	a.check()
	a.finish(ErrReleased)
	return a.releaseMembers(ctx)
}

// releaseMembers releases all members, the last taken first, without waiting for one
// before the next: a member whose release takes long must not cost another its lease.
func (a *all) releaseMembers(ctx context.Context) error {
	for _, stop := range a.stops {
		stop()
	}
	errs := make([]error, len(a.taken))
	var wg sync.WaitGroup
	for i, m := range slices.Backward(a.taken) {
		wg.Go(func() { errs[i] = m.Release(ctx) })
		<-m.context().Done() // its claim has ended
	}
	wg.Wait()
	slices.Reverse(errs)
	return errors.Join(errs...)
}

// sorted returns the indices of ls in the order in which to take them, with equal
// locks together.
func sorted(ls []Locker) ([][]int, error) {
	if len(ls) == 0 {
		return nil, fmt.Errorf("%w: LockAll was given no locks, at least 1 wanted", ErrInvalid)
	}
	ids := make([]identity, len(ls))
	order := make([]int, len(ls))
	for i, l := range ls {
		if unwrap(l) == nil {
			return nil, fmt.Errorf("%w: lock %d given to LockAll is nil", ErrInvalid, i)
		}
		ids[i], order[i] = identify(l), i
	}
	compare := func(i, j int) int {
		return cmp.Or(cmp.Compare(ids[i].kind, ids[j].kind), cmp.Compare(ls[i].Name(), ls[j].Name()))
	}
	slices.SortStableFunc(order, compare)

	var groups [][]int
	for _, i := range order {
		if n := len(groups); n == 0 || compare(groups[n-1][0], i) != 0 {
			groups = append(groups, []int{i})
		} else if first := groups[n-1][0]; ids[first] == ids[i] && ids[i].permits > 0 {
			return nil, fmt.Errorf("%w: locks %d and %d given to LockAll are both the semaphore %q, of which two callers could have one permit each and wait for each other",
				ErrInvalid, first, i, ls[i].Name())
		} else if ids[first] == ids[i] && ids[i].kind != "" {
			groups[n-1] = append(groups[n-1], i)
		} else {
			return nil, fmt.Errorf("%w: locks %d and %d given to LockAll are both named %q but are not known to be one lock",
				ErrInvalid, first, i, ls[i].Name())
		}
	}
	return groups, nil
}
