package cli

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/redlatch/redlatch/cmd/redlatch/internal/guardian"
)

const (
	lockVariable = "REDLATCH_LOCK"

	// heldVariable lists the locks that enclosing calls of redlatch run hold, so that a nested call can detect
	// that it would wait forever. Its entries have the form of heldFormat, and are separated by semicolons.
	heldVariable = "REDLATCH_HELD"
	heldFormat   = "%s %t %d" // the lock's digest, whether it is held as a reader, the holder's process ID
)

// commandEnvironment returns the environment for the command of redlatch run, which must not learn the nodes'
// passwords.
func commandEnvironment(lockName string, n nesting) []string {
	env := slices.DeleteFunc(os.Environ(), func(entry string) bool {
		urls, isNodes := strings.CutPrefix(entry, nodesVariable+"=")
		return isNodes && mayContainPassword(urls)
	})
	held := os.Getenv(heldVariable) + ";" + fmt.Sprintf(heldFormat, n.digest, n.isReader, os.Getpid())
	return append(env, lockVariable+"="+lockName, heldVariable+"="+held)
}

// A nesting describes a job's lock for comparison with the entries of heldVariable.
type nesting struct {
	digest   string // of the nodes, the key, and whether it is a reader-writer lock
	isReader bool
	permits  int
}

func (s *session) nestingOf(j *job) nesting {
	var addrs []string
	for _, n := range s.nodes {
		addrs = append(addrs, n.addr)
	}
	slices.Sort(addrs)

	digest := sha256.Sum256(fmt.Appendf(nil, "%q %q %t", addrs, s.options.KeyPrefix+j.name, j.shared || j.exclusive))
	return nesting{digest: fmt.Sprintf("%x", digest[:8]), isReader: j.shared, permits: max(j.permits, 1)}
}

// wouldDeadlock reports whether the enclosing calls leave no room in the lock.
func (n nesting) wouldDeadlock() bool {
	conflicts := 0
	for entry := range strings.SplitSeq(os.Getenv(heldVariable), ";") {
		var held nesting
		var pid int
		_, err := fmt.Sscanf(entry, heldFormat, &held.digest, &held.isReader, &pid)
		if err != nil || held.digest != n.digest || (held.isReader && n.isReader) {
			continue
		}
		if guardian.ProcessExists(pid) { // with --leave-running, the enclosing call may have ended
			conflicts++
		}
	}
	return conflicts >= n.permits
}
