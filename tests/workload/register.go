package workload

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redlatch/redlatch/tests/checker"
)

// An access is a holder's read or write of the register that its lock protects.
type access struct {
	at      time.Time
	isWrite bool
	holder  *Record
}

// checkRegister replays the accesses to a resource that is protected by fencing tokens, and returns the first
// violation.
//
// Each exclusive holder reads the register when it gets the lock, and later writes a value based on what it has
// read. The write may arrive long after the lease has ended. The register rejects an access if it has seen a higher
// token. That must never happen to a current holder, and it must be enough to prevent lost updates.
func checkRegister(records []Record, counts Counts) []Violation {
	var accesses []access
	for i, r := range records {
		if r.Kind == checker.Exclusive && r.Token != 0 && !r.Wrote.IsZero() {
			accesses = append(accesses, access{r.Granted, false, &records[i]}, access{r.Wrote, true, &records[i]})
		}
	}
	slices.SortStableFunc(accesses, func(a, b access) int {
		return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.holder.Token, b.holder.Token))
	})

	var (
		fence       *Record // the holder with the highest token so far
		version     int     // counts the writes
		versionRead = map[*Record]int{}
	)
	for _, a := range accesses {
		var problem string
		switch isStale := fence != nil && a.holder.Token < fence.Token; {
		case isStale && !a.at.After(a.holder.End()):
			problem = "rejected a current holder"
		case isStale:
			counts[countStaleWrites]++
			continue
		case !a.isWrite:
			versionRead[a.holder] = version
		case versionRead[a.holder] != version:
			problem = "lost an update"
		default:
			version++
		}

		if problem != "" {
			return []Violation{{RuleRegister, fmt.Sprintf("the register %s:\n\t%v\n\t%v", problem, fence, a.holder)}}
		}
		fence = a.holder
	}
	return nil
}
