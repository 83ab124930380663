//go:build unix

package fences_test

import (
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/redlatch/redlatch/examples/fences"
	"github.com/redlatch/redlatch/owned"
	"github.com/redlatch/redlatch/redlatchtest"
)

func TestFailedPaymentDoesNotShortenTheHold(t *testing.T) {
	t.Parallel()
	ctx, db, locks := t.Context(), startPostgres(t), redlatchtest.New(t, nil)
	createAccounts(t, db)
	seats, errDeclined := []int{7}, errors.New("the card was declined")
	check(t, fences.HoldSeats(ctx, locks, "cart", seats))

	err := fences.CheckOut(ctx, locks, db, "cart", seats, func(pgx.Tx) error { return errDeclined })
	record, getErr := locks.OwnedLock("seat/7").Get(ctx)
	check(t, getErr)
	if left := time.Until(record.ValidUntil); !errors.Is(err, errDeclined) || left < 5*time.Minute {
		t.Errorf("got %v with %v left of the hold, want the payment's error and about ten minutes", err, left)
	}
}

func TestCartWithAStaleTokenCanHoldItsSeatsAgain(t *testing.T) {
	t.Parallel()
	ctx, db, locks := t.Context(), startPostgres(t), redlatchtest.New(t, nil)
	createAccounts(t, db)
	seats, sell := []int{7, 8}, func(pgx.Tx) error { return nil }
	check(t, fences.HoldSeats(ctx, locks, "cart", seats))
	forgottenTakeover(t, db, "seat/8")

	wantStale(t, fences.CheckOut(ctx, locks, db, "cart", seats, sell), "seat/8")
	check(t, fences.HoldSeats(ctx, locks, "cart", seats))
	check(t, fences.CheckOut(ctx, locks, db, "cart", seats, sell))
}

func TestCartThatHasLostASeatCannotCheckOut(t *testing.T) {
	t.Parallel()
	ctx, db, locks := t.Context(), startPostgres(t), redlatchtest.New(t, nil)
	createAccounts(t, db)
	first, second := []int{8, 7}, []int{9, 8}
	sales := 0
	sell := func(pgx.Tx) error { sales++; return nil }

	for range 2 { // the request is retried
		check(t, fences.HoldSeats(ctx, locks, "first", first))
	}
	var held *owned.HeldError
	if err := fences.HoldSeats(ctx, locks, "second", second); !errors.As(err, &held) || held.Name != "seat/8" {
		t.Errorf("got %v, want a HeldError for seat/8", err)
	}

	paused := beforeStatement(t, db, "begin", 1, func() {
		check(t, locks.OwnedLock("seat/8").Release(ctx, "first"))
		check(t, fences.HoldSeats(ctx, locks, "second", second))
		check(t, fences.CheckOut(ctx, locks, db, "second", second, sell))
	})
	wantStale(t, fences.CheckOut(ctx, locks, paused, "first", first, sell), "seat/8")
	if err := fences.CheckOut(ctx, locks, db, "first", first, sell); !errors.As(err, &held) || sales != 1 {
		t.Errorf("got %v after %d sales, want a HeldError after 1", err, sales)
	}
}
