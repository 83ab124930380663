package owned

import (
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/observe"
)

// Renew sets the remaining lifetime of owner's lock to ttl, which may be longer or shorter than what is left.
// It never acquires the lock. The error wraps [ErrNotLocked] if the lock is free, and also [core.ErrRevoked] if an
// operator has revoked it before the call. It wraps a [*HeldError] if someone else holds the lock.
//
// Temporary failures are retried until [core.Options].Timeout has passed. The last try is a read and a write, each
// with its own Timeout. After a [core.NodeError] or the end of ctx, the nodes may or may not have applied ttl.
func (l *Lock) Renew(ctx context.Context, owner string, ttl time.Duration) (Record, error) {
	return onlyRecord(All(l).Renew(ctx, owner, ttl))
}

// Renew is like [Lock.Renew] for every lock. If owner has lost any of them, the error wraps [ErrNotLocked] or a
// [*HeldError] for each of those, and nothing else. After any error, the other locks may have been renewed, so release
// the set if you give up.
func (s *Set) Renew(ctx context.Context, owner string, ttl time.Duration) ([]Record, error) {
	records := make([]Record, s.size())
	check := func(l *Lock) error { return errors.Join(l.checkOwner(owner), l.checkTTL(ttl)) }

	c := &call{set: s, operation: observe.Renew, owner: owner}
	err := c.run(ctx, check, func(ctx context.Context) error {
		gone, failed := splitErrors(concurrently(s.locks, func(i int, l *Lock) error {
			return l.retry(ctx, func() (err error) {
				records[i], err = l.renew(ctx, owner, ttl)
				return err
			})
		}))
		if len(gone) > 0 { // trying again cannot help
			return summarize(gone)
		}
		return summarize(failed)
	})
	if err != nil {
		return nil, err
	}
	return records, nil
}

func (l *Lock) renew(ctx context.Context, owner string, ttl time.Duration) (Record, error) {
	holder, err := l.readOwnedBy(ctx, owner)
	if err != nil {
		return Record{}, err
	}
	if holder.isRevoked {
		revoked := errors.Join(ErrNotLocked, core.ErrRevoked)
		return Record{}, l.resource.Wrap(failure.WithMessage(revoked, holder.heldError(l.Name()).Error()))
	}

	script := renewScript
	if l.resource.NumNodes() > 1 {
		script = guardedRenewScript
	}

	validUntil := time.Now().Add(engine.Validity(ttl))
	stateTTL := ttl + l.resource.Options().TokenRetention
	_, err = l.write(ctx, engine.RunRequest{
		Script:       script,
		Args:         []string{holder.id, engine.FormatMillis(ttl), engine.FormatMillis(stateTTL)},
		NodeArgs:     holder.versions,
		Replicate:    true,
		HeldKeysOnly: true,
	})
	if err != nil {
		return Record{}, err
	}

	if validUntil.Before(holder.ValidUntil) {
		l.resource.WakeFirstWaiter()
	}
	holder.ValidUntil = validUntil
	return holder.Record, nil
}
