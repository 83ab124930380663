//go:build unix

package fences_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch/fence"
)

// tokens returns a holder with the same token for each name.
func tokens(token int64, names ...string) fence.Holder {
	var holders []fence.Holder
	for _, name := range names {
		holders = append(holders, fence.Token(name, token))
	}
	return fence.All(holders...)
}

// present presents holder in a transaction of its own, which must not have to wait for long.
func (c client) present(t *testing.T, holder fence.Holder) error {
	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
	defer cancel()
	return c(ctx, func(tx transaction) error { return tx.present(holder) })
}

func wantStale(t *testing.T, err error, name string) {
	t.Helper()
	if !errors.Is(err, fence.ErrStaleToken) || !strings.Contains(err.Error(), fmt.Sprintf("lock %q, token", name)) {
		t.Errorf("got %v, want ErrStaleToken for %q", err, name)
	}
}

func testStaleMember(t *testing.T, _ *database, c client) {
	check(t, c.present(t, tokens(5, "c")))
	wantStale(t, c.present(t, tokens(4, "d", "c", "b", "a")), "c")
	check(t, c.present(t, tokens(1, "a", "b", "d", "a"))) // the refused set has stored nothing

	wantStale(t, c.present(t, fence.All(tokens(9, "c"), tokens(4, "c"))), "c")
	check(t, c.present(t, fence.All(tokens(9, "c"), tokens(5, "c"))))
	wantStale(t, c.present(t, tokens(8, "c")), "c")
}

func testOddNames(t *testing.T, d *database, c client) {
	names := []string{"", " ", "a", "A", "a ", "NULL", `"`, `\`, `\"`, "'", "{a,b}", "$1 ? %s", "é\n😀"}
	if strings.Contains(d.createFences, "varbinary") {
		names = append(names, "\x00", "\xff")
	}
	check(t, c.present(t, tokens(2, names...)))

	var rows int
	check(t, d.db.QueryRow("SELECT count(*) FROM fences WHERE token = 2").Scan(&rows))
	if rows != len(names) {
		t.Errorf("%d names have %d rows", len(names), rows)
	}
	for _, name := range names {
		wantStale(t, c.present(t, tokens(1, name, "other")), name)
	}
}

// While a paused holder has the row of m, a set waits for it. It must not have locked any later row, and must not wait
// for a row of another lock. The set is most of the table, which invites a scan.
func testRowsAreLockedInOrder(t *testing.T, d *database, c client) {
	set := strings.Split("z y x m c b a", " ")
	check(t, c.present(t, tokens(1, append(set, "other")...)))

	result := make(chan error, 1)
	check(t, c(t.Context(), func(bystander transaction) error {
		check(t, bystander.present(tokens(1, "other")))
		check(t, c(t.Context(), func(paused transaction) error {
			check(t, paused.present(tokens(1, "m")))
			go func() { result <- c.present(t, tokens(2, set...)) }()
			awaitResultOrWaiter(t, result, d.hasWaiter)
			return paused.present(tokens(1, "x", "y", "z")) // a deadlock, if the set has any of these
		}))
		return <-result
	}))
}

// Each holder takes a token for two or three accounts, and may be overtaken before or during its transaction.
func testOverlappingSets(t *testing.T, d *database, c client) {
	const holders, rounds = 4, 15
	d.exec(t, "DROP TABLE accounts", "CREATE TABLE accounts (id bigint PRIMARY KEY, balance bigint NOT NULL)",
		"INSERT INTO accounts VALUES (0, 0), (1, 0), (2, 0), (3, 0)")
	check(t, c.present(t, tokens(1, "0", "1", "2", "3")))

	var lastToken, deposits, refusals atomic.Int64
	pause := func() { time.Sleep(rand.N(3 * time.Millisecond)) }
	deposit := func(ids []int) error {
		holder := tokens(lastToken.Add(1), strings.Fields(strings.Trim(fmt.Sprint(ids), "[]"))...)
		pause()
		return c(t.Context(), func(tx transaction) error {
			err := tx.present(holder)
			for i := 0; i < len(ids) && err == nil; i++ {
				var balance int64
				err = tx.query(fmt.Sprint(selectBalance, " WHERE id = ", ids[i]), &balance)
				pause()
				err = errors.Join(err, tx.exec(fmt.Sprint("UPDATE accounts SET balance = ", balance+1, " WHERE id = ", ids[i])))
			}
			return err
		})
	}

	var wg sync.WaitGroup
	for range holders {
		wg.Go(func() {
			for range rounds {
				ids := rand.Perm(4)[:2+rand.IntN(2)]
				switch err := deposit(ids); {
				case err == nil:
					deposits.Add(int64(len(ids)))
				case errors.Is(err, fence.ErrStaleToken):
					refusals.Add(1)
				default:
					t.Error(err) // such as a deadlock
				}
			}
		})
	}
	wg.Wait()

	var total int64
	check(t, d.db.QueryRow("SELECT sum(balance) FROM accounts").Scan(&total))
	if total != deposits.Load() || total == 0 || refusals.Load() == 0 {
		t.Errorf("%d of %d deposits were stored, and %d holders were refused", total, deposits.Load(), refusals.Load())
	}
}

func TestSetMayHaveMoreMembersThanAStatementHasParameters(t *testing.T) {
	t.Parallel()
	names := make([]string, 1<<16)
	for i := range names {
		names[i] = fmt.Sprint("seat/", i)
	}

	for _, d := range []*database{newPostgres(t), newMariaDB(t)} {
		d.reset(t)
		c := d.clients["sql"]
		check(t, c.present(t, tokens(2, names...)))
		wantStale(t, c.present(t, fence.All(tokens(2, names...), tokens(1, "seat/9999"))), "seat/9999")
	}
}

// Checks docs/guarantees.md#a-fence-loses-no-update.
func TestMariaDBRefusesAnOldSnapshotOfOneMember(t *testing.T) {
	t.Parallel()
	d := newMariaDB(t)
	for name, c := range d.clients {
		d.reset(t)
		check(t, c.present(t, tokens(1, "a", "b", "c")))

		err := c(t.Context(), func(tx transaction) error {
			check(t, tx.query(selectBalance, new(int64)))
			check(t, c.present(t, tokens(1, "b")))
			return tx.present(tokens(2, "a", "b", "c"))
		})
		if err == nil || !strings.Contains(err.Error(), `lock "b", token 2: the transaction's snapshot`) {
			t.Errorf("%s: got %v, want an error about the snapshot of b", name, err)
		}
	}
}
