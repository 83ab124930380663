package owned

import (
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/observe"
)

// Release releases owner's lock. The error wraps [ErrNotLocked] if the lock is free, and a [*HeldError] if
// someone else holds it.
//
// Temporary failures are retried as by [Lock.Renew]. Unlike the release of a lease, it is not retried after the call
// has returned, so after a [core.NodeError] or the error of ctx, call it again.
//
// A context often ends because the program is about to exit, so each of its two requests gets 100 ms plus a few of
// the round-trip times measured so far, however soon ctx ends.
func (l *Lock) Release(ctx context.Context, owner string) error { return All(l).Release(ctx, owner) }

// Release is like [Lock.Release] for every lock, and so releases all that owner still holds. The error wraps
// [ErrNotLocked] or a [*HeldError] for each of the others. It wraps neither while owner may still hold a lock, as after
// a [core.NodeError]; then call it again.
//
// If ctx ends, the requests get as long as they would for all the locks in turn, but each still times out after
// [core.Options].Timeout.
func (s *Set) Release(ctx context.Context, owner string) error {
	check := func(l *Lock) error { return errors.Join(l.checkOwner(owner), l.resource.Err()) }

	c := &call{set: s, operation: observe.Release, owner: owner}
	return c.run(ctx, check, func(ctx context.Context) error {
		gone, failed := splitErrors(concurrently(s.locks, func(_ int, l *Lock) error {
			return l.release(ctx, owner, len(s.locks))
		}))
		if len(failed) > 0 { // a caller that ignores ErrNotLocked must not miss these
			return summarize(failed)
		}
		return summarize(gone)
	})
}

// release releases one lock of a set that has setSize.
func (l *Lock) release(ctx context.Context, owner string, setSize int) error {
	// Each request has an allowance of its own, because the read may spend it all waiting for one node that is down.
	allowance := func() time.Duration { return l.resource.ReplyAllowance() * time.Duration(setSize) }

	// The lock is read only once. A removal that seems to have failed may have run, and a second read would then report
	// that the owner did not hold the lock.
	var id string
	return l.retry(ctx, func() error {
		if id == "" {
			readCtx, stop := withAllowance(ctx, allowance())
			defer stop()
			holder, err := l.readOwnedBy(readCtx, owner)
			if err != nil {
				return err
			}
			id = holder.id
		}

		removeCtx, stop := withAllowance(ctx, allowance())
		defer stop()
		return l.remove(removeCtx, id)
	})
}

// ForceRelease releases the lock whoever owns it, and returns the record that it removed. It also clears the
// nodes that have missed an earlier release; if it finds several records, it returns the latest. The owner is not
// told, so stop its work first, as in docs/procedures.md#free-a-stuck-lock in the repository. The lock may then pass
// to a waiter, from which ForceRelease would take it too, so prefer [Lock.Release] with the owner's name.
//
// The error wraps [ErrNotLocked] if there is nothing to remove. If the lock is held as an ordinary mutex, whose
// holder would go on working, the error wraps a [*HeldError]; use package admin for that.
func (l *Lock) ForceRelease(ctx context.Context) (removed Record, err error) {
	c := &call{set: All(l), operation: observe.Release}
	err = c.run(ctx, func(l *Lock) error { return l.resource.Err() }, func(ctx context.Context) (err error) {
		removed, err = l.forceRelease(ctx)
		c.owner = removed.Owner
		return err
	})
	return removed, err
}

func (l *Lock) forceRelease(ctx context.Context) (Record, error) {
	s, err := l.read(ctx, "", func(s *snapshot) bool { return s.possibleOwner() != "" })
	if err != nil {
		return Record{}, err
	}
	if h, err := s.possibleHolder(); err == nil && h.id != "" && h.Owner == "" {
		return Record{}, s.refusal() // held without an owner, for example as a mutex
	}

	var latest Record
	for _, h := range s.holders {
		if h.Owner == "" {
			continue
		}
		if err := l.remove(ctx, h.id); err != nil {
			return Record{}, err
		}
		if h.Token >= latest.Token {
			latest = h.Record
		}
	}
	if latest.Owner == "" {
		return Record{}, s.refusal()
	}
	return latest, nil
}

func (l *Lock) remove(ctx context.Context, id string) error {
	args := []string{id, engine.FormatMillis(l.resource.Options().TokenRetention)}
	_, err := l.resource.Run(ctx, engine.RunRequest{Script: removeScript, Args: args})
	return err
}
