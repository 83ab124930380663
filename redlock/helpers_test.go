package redlock_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/redlock"
)

const (
	ms = time.Millisecond

	// validity is the default Expiry, less 1% and 2 ms for clock drift.
	validity = 29698 * ms

	// The positions of some arguments of the acquire script, for fake.Call.Arg.
	acquireTTL    = 3
	acquireTokens = 5
	acquireTicket = 8
)

var grant = fake.Grant(fake.Token)

// newMutex returns a mutex on one node for each handler, which says how that node replies to the given script.
func newMutex(t *testing.T, script string, handlers ...fake.Handler) (*redlock.Mutex, []*fake.Node) {
	nodes := fake.NewNodes(len(handlers))
	for i, node := range nodes {
		node.On(script, handlers[i])
	}
	return redlock.NewMutex(fake.NewEngine(t, nil, nodes...), "m"), nodes
}

// votes translates one letter per node into handlers. To a script other than acquire, "y" and "n" say whether the
// node still has the lock.
func votes(letters string) (handlers []fake.Handler) {
	byLetter := map[rune]fake.Handler{
		'y': grant,
		'Y': fake.After(50*ms, grant), // within the grace for slow nodes
		'n': fake.Refuse,
		'N': fake.After(50*ms, fake.Refuse),
		'f': fake.Loading,
		'p': fake.NoAuth, // a permanent failure
		'-': fake.Hang,
	}
	for _, letter := range letters {
		handlers = append(handlers, byLetter[letter])
	}
	return handlers
}

// describe summarizes an error as "ok", "busy", "lost", or the list of the nodes that it blames.
func describe(err error) string {
	switch {
	case err == nil:
		return "ok"
	case errors.Is(err, core.ErrNotAcquired):
		return "busy"
	case errors.Is(err, core.ErrLost):
		return "lost"
	}

	var nodes []int
	failure.Any(err, func(e *core.NodeError) bool {
		nodes = append(nodes, e.Node)
		return false
	})
	return fmt.Sprint(nodes)
}
