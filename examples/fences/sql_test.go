//go:build unix

package fences_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/fence"
)

const selectBalance = "SELECT balance FROM accounts"

// deposit presents the holder's token, reads the balance, calls pause, and writes the new balance.
func (tx transaction) deposit(holder fence.Holder, amount int64, pause func()) error {
	if err := tx.present(holder); err != nil {
		return err
	}
	var balance int64
	if err := tx.query(selectBalance, &balance); err != nil {
		return err
	}
	pause()
	return tx.exec(fmt.Sprint("UPDATE accounts SET balance = ", balance+amount))
}

// depositOne adds 1 to the balance, in a transaction of its own.
func (c client) depositOne(t *testing.T, token int64) error {
	return c(t.Context(), func(tx transaction) error { return tx.deposit(fence.Token("account", token), 1, func() {}) })
}

// Checks docs/guarantees.md#a-fence-loses-no-update.
func TestEachClientIsFenced(t *testing.T) {
	t.Parallel()
	tests := map[string]func(*testing.T, *database, client){
		"a late commit is not overwritten":  testLateCommit,
		"without a fence it is overwritten": testLateCommitWithoutAFence,
		"a late transaction is refused":     testLateTransaction,
		"an ignored refusal cannot commit":  testIgnoredRefusal,
		"a missing table is explained":      testMissingTable,
		"a set names its stale lock":        testStaleMember,
		"a set may have any names":          testOddNames,
		"a set locks its rows in order":     testRowsAreLockedInOrder,
		"overlapping sets lose no update":   testOverlappingSets,
	}

	for server, start := range map[string]func(*testing.T) *database{"PostgreSQL": newPostgres, "MariaDB": newMariaDB} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			d := start(t)
			for clientName, c := range d.clients {
				for testName, test := range tests {
					t.Run(clientName+"/"+testName, func(t *testing.T) {
						d.reset(t)
						test(t, d, c)
					})
				}
			}
		})
	}
}

// The former holder has read the balance when it loses the lock, and commits after its successor has begun.
func testLateCommit(t *testing.T, d *database, c client) {
	overlapDeposits(t, d.store(c), true)
	d.wantBalance(t, formerAmount+successorAmount)
}

// This is the control for testLateCommit.
func testLateCommitWithoutAFence(t *testing.T, d *database, c client) {
	unfenced := func(ctx context.Context, f func(transaction) error) error {
		return c(ctx, func(tx transaction) error {
			tx.present = func(fence.Holder) error { return nil }
			return f(tx)
		})
	}
	overlapDeposits(t, d.store(unfenced), true)
	d.wantBalance(t, successorAmount)
}

func testLateTransaction(t *testing.T, d *database, c client) {
	testOverlappingDeposits(t, d.store(c), false)
}

func testIgnoredRefusal(t *testing.T, d *database, c client) {
	for range 2 { // a holder may present its token more than once
		check(t, c.depositOne(t, 2))
	}

	err := c(t.Context(), func(tx transaction) error {
		if err := tx.present(fence.Token("account", 1)); !errors.Is(err, fence.ErrStaleToken) {
			t.Errorf("the former holder got %v, want ErrStaleToken", err)
		}
		tx.exec("UPDATE accounts SET balance = 100")
		return nil
	})
	if err == nil {
		t.Error("the former holder has committed")
	}
	d.wantBalance(t, 2)
}

func testMissingTable(t *testing.T, d *database, c client) {
	d.exec(t, "DROP TABLE fences")
	if err := c.depositOne(t, 1); err == nil || !strings.HasSuffix(err.Error(), "; run "+d.createFences) {
		t.Errorf("got %v, want an error with the statement that creates the table", err)
	}
}

// The transaction reads before it presents its token, and another holder commits in between.
// Checks docs/guarantees.md#a-fence-loses-no-update.
func TestMariaDBRefusesASnapshotThatMissesACommit(t *testing.T) {
	t.Parallel()
	d := newMariaDB(t)

	for name, c := range d.clients {
		for _, earlierDeposits := range []int64{0, 1} { // with 0, the snapshot has no row for the lock
			t.Run(fmt.Sprint(name, "/", earlierDeposits), func(t *testing.T) {
				d.reset(t)
				for range earlierDeposits {
					check(t, c.depositOne(t, 1))
				}

				err := c(t.Context(), func(tx transaction) error {
					check(t, tx.query(selectBalance, new(int64)))
					check(t, c.depositOne(t, 1))
					return tx.deposit(fence.Token("account", 2), 1, func() {})
				})
				if err == nil || errors.Is(err, fence.ErrStaleToken) {
					t.Errorf("got %v, want an error about the snapshot", err)
				}

				check(t, c.depositOne(t, 2)) // the transaction starts again, with the same token
				d.wantBalance(t, earlierDeposits+2)
			})
		}
	}
}

func TestMariaDBRefusesATableWithoutAPrimaryKey(t *testing.T) {
	t.Parallel()
	d := newMariaDB(t)
	d.reset(t)
	d.exec(t, "ALTER TABLE fences DROP PRIMARY KEY")

	if err := d.clients["sql"].depositOne(t, 1); err == nil || !strings.Contains(err.Error(), "primary key") {
		t.Errorf("got %v, want an error about the primary key", err)
	}
	d.wantBalance(t, 0)
}
