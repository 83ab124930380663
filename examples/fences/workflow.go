package fences

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/fence"
	"github.com/redlatch/redlatch/owned"
)

// RunTTL is the TTL of a run's set. It must outlast a step, together with the wait for the next one.
const RunTTL = 10 * time.Minute

// A Run is one execution of a workflow. To start it, insert its row, and call TryAcquire on its Set for its Owner.
// Release the set after the last step.
//
// Acquire the set only if you have just inserted the row, and otherwise leave the run alone. A repeated request to
// start could acquire a set that the run has lost, and the run would go on although another has changed its services.
// If acquiring fails, start a run with a new ID.
//
//	CREATE TABLE runs (id bigint PRIMARY KEY, next_step int NOT NULL DEFAULT 0)
type Run struct {
	ID       int64
	Services []string // must be the same in every step, so store them with the run
}

// Owner returns the owner of the run's set, which is also the name of the run's mutex.
func (r Run) Owner() string { return fmt.Sprintf("run/%d", r.ID) }

// Set returns the locks of the run's services.
func (r Run) Set(locks *redlatch.Provider) *owned.Set {
	var members []*owned.Lock
	for _, service := range r.Services {
		members = append(members, locks.OwnedLock(serviceLockName(service)))
	}
	return owned.All(members...)
}

// An owned lock excludes the mutex with the same name. With this prefix, no service can have the name of a run's mutex.
func serviceLockName(service string) string { return "service/" + service }

// Step runs step n, counting from 0, unless it is done already. Any replica may call it. It calls work outside any
// transaction, and then save in the transaction that records the step.
//
// What save writes is committed once, but work can run again, even while a paused replica is still in it. So give its
// calls to other services an idempotency key, made of the run's ID and n.
//
// After any error, it is safe to call Step again. But if the error wraps [owned.ErrNotLocked] or an [*owned.HeldError],
// the set is lost, and another run may have changed the services. Then give up the run, and release the set. That
// includes a set whose tokens are stale although it can be renewed, because a failover has forgotten a later owner.
//
// Each step costs a mutex, a renewal, a read and two transactions. If a replica dies, the run waits for up to the
// mutex's Expiry. A step that hangs keeps the mutex, so give ctx a timeout well below [RunTTL].
func (r Run) Step(ctx context.Context, locks *redlatch.Provider, db *pgxpool.Pool, n int,
	work func(context.Context) error, save func(context.Context, pgx.Tx) error,
) error {
	const readNext = "SELECT next_step FROM runs WHERE id = $1"

	mutex := redlatch.Within(locks.Mutex(r.Owner()), time.Minute)
	return redlatch.DoWithLease(ctx, mutex, func(ctx context.Context, lease *redlatch.Lease) error {
		// A repeated request can arrive after the set has been released. This read needs no fence, because a step that
		// is done stays done.
		var next int
		if err := db.QueryRow(ctx, readNext, r.ID).Scan(&next); err != nil || n < next {
			return err
		}

		records, err := r.Set(locks).Renew(ctx, r.Owner(), RunTTL)
		if err != nil {
			return err
		}

		// The set's tokens stop a former run. All replicas of this run share them, so only the lease stops a paused one.
		var tokens []fence.Holder
		for i, record := range records {
			tokens = append(tokens, fence.Token(serviceLockName(r.Services[i]), record.Token))
		}
		setTokens := fence.All(tokens...)
		holder := fence.All(lease, setTokens)

		// A former holder can commit the step until the tokens are presented, so read again.
		err = inFencedTx(ctx, db, holder, func(tx pgx.Tx) error { return tx.QueryRow(ctx, readNext, r.ID).Scan(&next) })
		if errors.Is(err, fence.ErrStaleToken) && isStale(ctx, db, setTokens) { // a retry gets only a new lease
			return fmt.Errorf("%w: %w", owned.ErrNotLocked, err)
		}
		if err != nil || n < next {
			return err
		}
		if n > next {
			return fmt.Errorf("%s: step %d cannot run before step %d", r.Owner(), n, next)
		}

		if err := work(ctx); err != nil {
			return err
		}
		return inFencedTx(ctx, db, holder, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, "UPDATE runs SET next_step = $2 WHERE id = $1", r.ID, n+1); err != nil {
				return err
			}
			return save(ctx, tx)
		})
	})
}

// isStale reports whether the fence refuses holder. It returns false if it cannot tell.
func isStale(ctx context.Context, db *pgxpool.Pool, holder fence.Holder) bool {
	err := inFencedTx(ctx, db, holder, func(pgx.Tx) error { return nil })
	return errors.Is(err, fence.ErrStaleToken)
}
