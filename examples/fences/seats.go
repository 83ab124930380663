package fences

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/fence"
	"github.com/redlatch/redlatch/owned"
)

const holdTime = 10 * time.Minute

func seatName(seat int) string { return fmt.Sprintf("seat/%d", seat) }

func seatSet(locks *redlatch.Provider, seats []int) *owned.Set {
	var members []*owned.Lock
	for _, seat := range seats {
		members = append(members, locks.OwnedLock(seatName(seat)))
	}
	return owned.All(members...)
}

// HoldSeats holds all the seats for a cart, or none. If one is taken, the error wraps an [*owned.HeldError].
func HoldSeats(ctx context.Context, locks *redlatch.Provider, cartID string, seats []int) error {
	set := seatSet(locks, seats)
	_, err := set.TryAcquire(ctx, cartID, holdTime, nil)
	if held, ok := errors.AsType[*owned.HeldError](err); ok && held.SameOwner { // this request is being retried
		_, err = set.Renew(ctx, cartID, holdTime)
	}
	return err
}

// CheckOut calls sell in a fenced transaction, if the cart still holds its seats. It may run in another process than
// [HoldSeats]. It leaves the locks to expire, and sell must check that the seats have not been sold.
//
// After [fence.ErrStaleToken], the cart has lost its hold, and must call HoldSeats again.
func CheckOut(
	ctx context.Context, locks *redlatch.Provider, db *pgxpool.Pool, cartID string, seats []int,
	sell func(pgx.Tx) error,
) error {
	set := seatSet(locks, seats)

	// Renew sets the time that is left, so less than holdTime would cut the hold short if the payment fails.
	records, err := set.Renew(ctx, cartID, holdTime) // fails if any seat is gone
	if err != nil {
		return err
	}
	var tokens []fence.Holder
	for i, record := range records { // in the order of the seats
		tokens = append(tokens, fence.Token(seatName(seats[i]), record.Token))
	}

	err = inFencedTx(ctx, db, fence.All(tokens...), sell)
	if errors.Is(err, fence.ErrStaleToken) {
		// If a failover has forgotten a later owner, the cart still holds the seats, and HoldSeats would only renew the
		// stale tokens. So release them, unless a concurrent request has already got fresh ones.
		current, _ := set.Renew(ctx, cartID, holdTime)
		if slices.EqualFunc(current, records, func(a, b owned.Record) bool { return a.Token == b.Token }) {
			_ = set.Release(ctx, cartID)
		}
	}
	return err
}
