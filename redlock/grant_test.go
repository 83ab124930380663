package redlock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/redlock"
)

func TestNodeThatRefusedIsRepaired(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		nodes := fake.NewNodes(3)
		nodes[2].On("acquire", fake.After(50*ms, fake.Refuse), fake.Queue(-1), fake.Queue(-1), grant)
		eng := fake.NewEngine(t, &core.Options{Observer: events.Observe}, nodes...)
		_, err := redlock.NewMutex(eng, "m").TryLock(t.Context())
		want.NoError(t, err)
		synctest.Sleep(5 * time.Second)

		repair := nodes[2].Last("acquire")
		want.Equal(t, "tickets", tickets(nodes[2]), []string{"0", "-1", "-1", "-1"}) // -1 goes to the front
		want.Equal(t, "ID", repair.ID(), nodes[0].Last("acquire").ID())
		want.Equal(t, "tokens", repair.Arg(acquireTokens), "0")
		want.Equal(t, "attempts on a node that has the lock", nodes[0].Count("acquire"), 1)
		want.Equal(t, "repaired node", events.Of(observe.Repaired)[0].Node, 2)
	})
}

func TestNodeThatForgotTheLockIsRepairedEachTime(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m, nodes := newMutex(t, "extend", votes("yyn")...)
		lease := fake.Lock(t, m)
		synctest.Sleep(25 * time.Second)
		want.Equal(t, "attempts", nodes[2].Millis("acquire"), []int{0, 10000, 20000})

		want.NoError(t, lease.HoldAtLeast(t.Context(), time.Minute))
		synctest.Sleep(time.Minute)
		want.Equal(t, "TTL of a later repair", nodes[2].Last("acquire").Arg(acquireTTL), "30000")
	})
}

// Checks docs/guarantees.md#one-holder-at-a-time.
func TestLockThatAMajorityForgotIsNotRepaired(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m, nodes := newMutex(t, "extend", votes("ynn")...)
		lease := fake.Lock(t, m)
		synctest.Sleep(25 * time.Second)
		want.ErrorIs(t, context.Cause(lease.Context()), core.ErrLost)
		want.Equal(t, "attempts", nodes[2].Count("acquire"), 1)
	})
}

func TestOneRepairRunsUntilTheRelease(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m, nodes := newPollingMutex(t, grant, grant, fake.Queue(1))
		nodes[2].On("extend", fake.Refuse)
		lease := fake.Lock(t, m)
		synctest.Sleep(25050 * ms)
		want.NoError(t, lease.Release(t.Context()))
		synctest.Sleep(time.Minute)

		// The attempt, the start of the repair, and one poll every 100 ms.
		want.Equal(t, "calls", nodes[2].Count("acquire"), 2+250)
		want.Equal(t, "releases", nodes[2].Count("release"), 1)
	})
}

func TestRetriesOfAnExtensionEndWithItsRound(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m, nodes := newMutex(t, "extend", votes("yYf")...)
		fake.Lock(t, m)
		synctest.Sleep(15 * time.Second)
		want.Equal(t, "tries", nodes[2].Millis("extend"), []int{10000, 10010, 10030})
	})
}
