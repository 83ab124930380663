package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/cmd/redlatch/internal/scan"
)

// A snapshot is the state of a lock at one time.
type snapshot struct {
	*admin.State
	lock     redlatch.Locker
	numNodes int    // how many nodes the lock uses, whether they replied or not
	data     []byte // of an owned lock; only show reads it
}

// holders returns the holders that keep others out, without the leftovers on a minority of the nodes.
func (s *snapshot) holders() []admin.Holder {
	return slices.DeleteFunc(slices.Clone(s.Holders), func(h admin.Holder) bool { return !h.HasQuorum })
}

// notifiedWaiters returns the waiters for which the lock is reserved.
func (s *snapshot) notifiedWaiters() []admin.Waiter {
	return slices.DeleteFunc(slices.Clone(s.Waiters), func(w admin.Waiter) bool { return !w.Notified })
}

// isIdle reports whether no node has any holder or waiter.
func (s *snapshot) isIdle() bool { return len(s.Holders) == 0 && len(s.Waiters) == 0 }

// isTaken reports whether the lock is held or reserved.
func (s *snapshot) isTaken() bool { return s.Held || len(s.notifiedWaiters()) > 0 }

// isConfirmed reports whether a majority of the nodes has h. Otherwise it has one only if the nodes that did not
// reply have it too.
func (s *snapshot) isConfirmed(h admin.Holder) bool { return h.Nodes > s.numNodes/2 }

// headline describes the lock in one line. It contains no times, so it changes only when the lock does.
func (s *snapshot) headline() string { return fmt.Sprintf("%s %q is %s", s.Type, s.Name, s.status()) }

// status completes the sentence "The lock is ...".
func (s *snapshot) status() string {
	holders, notified := s.holders(), s.notifiedWaiters()
	switch {
	case len(holders) == 0 && len(notified) > 0:
		return "reserved for " + labelOf(notified[0].Label)
	case len(holders) == 0:
		return "free"
	case s.Type == scan.Semaphore:
		return s.semaphoreStatus(holders)
	case !s.isConfirmed(holders[0]):
		return "possibly " + s.mutexStatus(holders)
	default:
		return s.mutexStatus(holders)
	}
}

func (s *snapshot) mutexStatus(holders []admin.Holder) string {
	switch h := holders[0]; {
	case h.Shared:
		return fmt.Sprintf("held by %s: %s", plural(len(holders), "reader"), listHolders(holders))
	case h.Revoked:
		return fmt.Sprintf("revoked from %s, but not free yet", nameOf(h))
	case h.Released:
		return fmt.Sprintf("released by %s, but locked for its minimum hold time", nameOf(h))
	default:
		return "held by " + nameOf(h)
	}
}

func (s *snapshot) semaphoreStatus(holders []admin.Holder) string {
	inUse := 0
	for _, h := range holders {
		inUse += h.Permits
	}
	if s.Limit == 0 { // only other libraries use it
		return fmt.Sprintf("using %s: %s", plural(inUse, "permit"), listHolders(holders))
	}
	return fmt.Sprintf("using %d of %s: %s", inUse, plural(s.Limit, "permit"), listHolders(holders))
}

func listHolders(holders []admin.Holder) string {
	const maxListed = 3

	var names []string
	for _, h := range holders {
		switch name := nameOf(h); {
		case h.Revoked:
			names = append(names, name+" (revoked)")
		case h.Released:
			names = append(names, name+" (released)")
		default:
			names = append(names, name)
		}
	}

	slices.Sort(names)
	if len(names) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListed], ", "), len(names)-maxListed)
	}
	return strings.Join(names, ", ")
}

// owner returns the owner that holds the lock, or "".
func (s *snapshot) owner() string {
	for _, h := range s.holders() {
		if h.Owner != "" {
			return h.Owner
		}
	}
	return ""
}

func nameOf(h admin.Holder) string {
	switch {
	case h.Owner != "":
		return fmt.Sprintf("owner %q", h.Owner)
	case h.Foreign:
		return "another library"
	default:
		return labelOf(h.Label)
	}
}

func labelOf(label string) string {
	if label == "" {
		return "a client without a label"
	}
	return quoteIfNeeded(label)
}

// jsonValue returns the snapshot's JSON form. It has an owned lock's data only if withData is set.
func (s *snapshot) jsonValue(withData bool) any {
	value := struct {
		admin.State
		Status string `json:"status"`
		Owner  string `json:"owner,omitzero"`
		Data   string `json:"data,omitzero"`
	}{State: *s.State, Status: s.status(), Owner: s.owner()}

	// Empty lists are easier for scripts than null.
	value.Holders = append([]admin.Holder{}, s.Holders...)
	value.Waiters = append([]admin.Waiter{}, s.Waiters...)
	if withData {
		value.Data = string(s.data)
	}
	return value
}
