package transport_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// callAll makes one call on each node, and returns their errors.
func callAll(t *testing.T, group *transport.Group) (errs []error) {
	for _, node := range group.Nodes() {
		errs = append(errs, callErr(t, node))
	}
	return errs
}

func TestServerListedTwiceIsRejected(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		group := newGroup[core.Scripter](t, nil, server, server.Basic())

		errs := callAll(t, group)
		want.NoError(t, errs[0])
		want.ErrorIs(t, errs[1], core.ErrInvalid)
		want.ErrorContains(t, group.Err(), "nodes 0 and 1 are the same server")
		want.Equal(t, "calls", server.Count("work"), 1)
	})
}

func TestMarksAreWrittenOnlyUntilAllNodesHaveOne(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		servers := fake.NewNodes(3)
		group := newGroup(t, &core.Options{KeyPrefix: "app:"}, servers...)
		callEvery10Seconds := func(times int) {
			for range times {
				callAll(t, group)
				synctest.Sleep(10 * time.Second)
			}
		}

		servers[2].On("mark", fake.Unreachable)
		callEvery10Seconds(7)
		want.Equal(t, "marks", servers[0].Millis("mark"), []int{0, 30000, 60000})
		want.Equal(t, "calls to the unmarked node", servers[2].Count("work"), 0)

		servers[2].On("mark", fake.Reply(2))
		callEvery10Seconds(30)
		want.Equal(t, "marks", servers[0].Count("mark"), 3)

		mark := servers[1].Last("mark")
		want.Equal(t, "arguments", mark.Args, []string{"1", "60000"})
		want.Equal(t, "key has the prefix", strings.HasPrefix(mark.Keys[0], "app:mark:redlatch:"), true)
	})
}

func TestSingleNodeNeedsNoMark(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		want.NoError(t, callErr(t, newNode(t, nil, server)))
		want.Equal(t, "marks", server.Count("mark"), 0)
	})
}

func TestMarkThatMayHaveExpiredProvesNothing(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		servers := fake.NewNodes(2)
		servers[1].On("mark", fake.After(40*time.Second, fake.Reply(1)))
		errs := callAll(t, newGroup(t, &core.Options{Timeout: 5 * time.Minute}, servers...))
		want.ErrorContains(t, errs[1], "in time to tell the node apart")
	})
}

func TestMarkIsRenewedAfterASuspend(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		servers := fake.NewNodes(2)
		node := newGroup(t, nil, servers...).Nodes()[0]
		want.NoError(t, callErr(t, node))

		servers[0].StepWallClock(time.Hour)
		want.NoError(t, callErr(t, node))
		want.Equal(t, "marks", servers[0].Count("mark"), 2)
	})
}
