package engine

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlatch/redlatch/core"
)

// unreleasedLocks tracks the releases that a node has yet to confirm, although it has granted their locks. Close
// reports the locks that stay taken because of them.
type unreleasedLocks struct {
	mu       sync.Mutex
	expiries map[*release]time.Time // when the lock expires instead
}

func (u *unreleasedLocks) add(r *release, expiresAt time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.expiries == nil {
		u.expiries = map[*release]time.Time{}
	}
	u.expiries[r] = expiresAt
}

func (u *unreleasedLocks) remove(r *release) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.expiries, r)
}

func (u *unreleasedLocks) removeWhenExpired(r *release) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if expiresAt, ok := u.expiries[r]; ok {
		time.AfterFunc(time.Until(expiresAt), func() { u.remove(r) })
	}
}

// err names the locks that are left on so many nodes that no one else can get a majority. It returns nil if there are
// none.
func (u *unreleasedLocks) err() error {
	u.mu.Lock()
	defer u.mu.Unlock()

	takenNodes := map[*Acquisition]int{}
	for r, expiresAt := range u.expiries {
		if time.Now().Before(expiresAt) {
			takenNodes[r.acquisition]++
		}
	}

	var names []string
	for a, taken := range takenNodes {
		if r := a.resource; r.NumNodes()-taken < r.Quorum() {
			names = append(names, r.Name())
		}
	}
	if len(names) == 0 {
		return nil
	}

	slices.Sort(names)
	return fmt.Errorf("redlatch: close: the locks %q were %w, and may stay taken until they expire",
		slices.Compact(names), core.ErrNotReleased)
}
