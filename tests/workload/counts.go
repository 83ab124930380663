package workload

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The names under which granted locks are counted.
const (
	CountGrants         = "grants"
	CountSeveralPermits = "grants of several permits"
)

// The other outcomes that workers count.
const (
	countUnreadTokens    = "tokens never read"
	countDo              = "functions run by Do"
	countLockAll         = "LockAll grants"
	countTerms           = "leaders elected"
	countRefusals        = "TryLock refusals"
	countTimeouts        = "waits interrupted"
	countOutages         = "calls failed by nodes"
	countWaitsClosed     = "calls ended by closing"
	countAvailable       = "Available calls"
	countTTLsLengthened  = "TTLs lengthened"
	countTTLsShortened   = "TTLs shortened"
	countLeftToExpire    = "locks never released"
	countMinimumHolds    = "minimum holds"
	countReleaseRequests = "release requests"
	countExpired         = "leases expired"
	countOverdue         = "leases overdue"
	countRevoked         = "leases revoked"
	countLost            = "leases lost"
	countLeasesClosed    = "leases ended by Close"
	countShutdowns       = "graceful shutdowns"
	countOwnedWaits      = "owned locks granted to waiters"
	countOwnedSets       = "owned sets granted"
	countOwnedRenewals   = "owned locks renewed"
	countOwnedReleases   = "owned locks released"
	countOwnedRecoveries = "owned locks found by a retry"
	countStaleWrites     = "stale writes fenced off"
)

// Outcomes lists everything that a long run with all features and faults must count at least once.
var Outcomes = []string{
	CountGrants, CountSeveralPermits, countUnreadTokens, countDo, countLockAll, countTerms, countRefusals,
	countTimeouts, countOutages, countWaitsClosed, countAvailable, countTTLsLengthened, countTTLsShortened,
	countLeftToExpire, countMinimumHolds, countReleaseRequests, countExpired, countOverdue, countRevoked, countLost,
	countLeasesClosed, countShutdowns, countOwnedWaits, countOwnedRenewals, countOwnedReleases, countStaleWrites,
	countOwnedSets,
}

// Counts says how often things have happened, by name. It shows that a test has done what it is meant to.
type Counts map[string]int64

// Add adds other to c.
func (c Counts) Add(other Counts) {
	for name, n := range other {
		c[name] += n
	}
}

// Missing returns the names that have never been counted.
func (c Counts) Missing(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return c[name] > 0 })
}

// String lists the counts in alphabetical order, as an indented paragraph.
func (c Counts) String() string {
	const width = 115
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(c)) {
		item := fmt.Sprintf(" %s %d,", name, c[name])
		if len(lines) == 0 || len(lines[len(lines)-1])+len(item) > width {
			lines = append(lines, " ")
		}
		lines[len(lines)-1] += item
	}
	return strings.TrimSuffix(strings.Join(lines, "\n"), ",")
}
