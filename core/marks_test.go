//go:build go1.25

package core_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/fake"
	"github.com/redlatch/redlatch/internal/want"
)

func TestServerListedTwiceIsRejected(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newMutex[core.Scripter](t, nil, node, node.Basic())

		err := tryLockErr(t, m)
		want.ErrorIs(t, err, core.ErrInvalid)
		want.ErrorContains(t, err, "are the same server")
		fake.Sleep(0)
		want.Equal(t, "acquire calls", node.Count("acquire"), 1)
	})
}

func TestDuplicateFailsLaterCallsDespiteAMajority(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		a, b := fake.NewNode(), fake.NewNode()
		m := newMutex[core.Scripter](t, nil, a, b, b.Basic())
		_ = tryLockErr(t, m)
		fake.Sleep(0)
		want.ErrorIs(t, tryLockErr(t, m), core.ErrInvalid)
	})
}

func TestMarksAreWrittenOnlyUntilAllNodesHaveOne(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(3)
		nodes[2].On("mark", fake.Unreachable)
		fake.Lock(t, newMutex(t, &core.Options{KeyPrefix: "app:"}, nodes...))
		fake.Sleep(65 * time.Second)
		want.Equal(t, "marks", nodes[0].Millis("mark"), []int{0, 30000, 60000})
		want.Equal(t, "calls to the unmarked node", nodes[2].Count("acquire")+nodes[2].Count("extend"), 0)

		nodes[2].On("mark", fake.Reply(2))
		fake.Sleep(5 * time.Minute)
		want.Equal(t, "marks", nodes[0].Count("mark"), 3)

		mark := nodes[1].Last("mark")
		want.Equal(t, "arguments", mark.Args, []string{"1", "60000"})
		want.Equal(t, "key has the prefix", strings.HasPrefix(mark.Keys[0], "app:redlatch:mark:"), true)
	})
}

func TestSingleNodeNeedsNoMark(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		fake.Lock(t, newMutex(t, nil, node))
		want.Equal(t, "marks", node.Count("mark"), 0)
	})
}

func TestMarkThatMayHaveExpiredProvesNothing(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(2)
		nodes[1].On("mark", fake.After(40*time.Second, fake.Reply(1)))
		err := tryLockErr(t, newMutex(t, &core.Options{Timeout: 5 * time.Minute}, nodes...))
		want.ErrorContains(t, err, "in time to tell the node apart")
	})
}

func TestMarkIsRenewedAfterASuspend(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(3)
		nodes[2].On("mark", fake.Unreachable)
		m := newMutex(t, nil, nodes...)
		want.NoError(t, fake.Lock(t, m).Release(t.Context()))
		fake.Sleep(0)
		marks := nodes[0].Count("mark")

		nodes[0].StepWallClock(time.Hour)
		fake.Lock(t, m)
		want.Equal(t, "marks", nodes[0].Count("mark"), marks+1)
	})
}
