//go:build unix

package fences_test

import (
	"errors"
	"os"
	"testing"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/fence"
	"github.com/redlatch/redlatch/redlatchtest"
)

func TestFormat1StaysReadable(t *testing.T) {
	t.Parallel()
	const name, storedToken = "Account/é", 946684800000586 // as in testdata

	for server, start := range map[string]func(*testing.T) *database{"postgresql": newPostgres, "mariadb": newMariaDB} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			d := start(t)
			recording, err := os.ReadFile("testdata/format1-" + server + ".sql")
			check(t, err)

			lease, err := redlatchtest.New(t, &redlatch.Options{KeyPrefix: "app:"}).Mutex(name).Lock(t.Context())
			check(t, err)
			defer lease.Release(t.Context())

			for clientName, c := range d.clients {
				d.exec(t, "DROP TABLE IF EXISTS fences", string(recording))
				for _, step := range []struct {
					holder fence.Holder
					want   error
				}{
					{fence.Token(name, storedToken-1), fence.ErrStaleToken},
					{fence.Token(name, storedToken), nil},
					{lease, nil},
					{fence.Token(name, storedToken), fence.ErrStaleToken},
				} {
					err := c(t.Context(), func(tx transaction) error { return tx.present(step.holder) })
					if !errors.Is(err, step.want) {
						t.Errorf("%s, token %d: got %v, want %v", clientName, step.holder.Token(), err, step.want)
					}
				}
			}
		})
	}
}
