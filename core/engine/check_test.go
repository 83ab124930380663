package engine_test

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/redlock"
)

func holdLeases(t *testing.T, count int, opts *core.Options, node *fake.Node) (leases []*core.Lease) {
	eng := fake.NewEngine(t, opts, node)
	for i := range count {
		leases = append(leases, fake.Lock(t, redlock.NewMutex(eng, strconv.Itoa(i))))
	}
	return leases
}

func countEnded(leases []*core.Lease) (ended int) {
	for _, lease := range leases {
		if lease.Context().Err() != nil {
			ended++
		}
	}
	return ended
}

func TestLeasesAreCheckedInRotation(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		holdLeases(t, 3*tuning.MaxChecksPerInterval, nil, node)
		synctest.Sleep(3500 * ms)

		checked := map[string]bool{}
		for _, c := range node.Calls("check") {
			checked[c.ID()] = true
		}
		want.Equal(t, "checks", node.Count("check"), 3*tuning.MaxChecksPerInterval)
		want.Equal(t, "leases checked", len(checked), 3*tuning.MaxChecksPerInterval)
	})
}

// A shardedNode has the key "lone" on a shard of its own, once it has moved there.
type shardedNode struct {
	*fake.Node
	hasMoved atomic.Bool
}

func (n *shardedNode) Route(key string) (string, bool) {
	return strconv.FormatBool(key == "lone" && n.hasMoved.Load()), true
}

func TestEveryShardIsCheckedInEveryInterval(t *testing.T) {
	const others = 400
	for _, name := range []string{"shard", "slot range", "after a move"} {
		t.Run(name, func(t *testing.T) {
			fake.Run(t, func(t *testing.T) {
				node := &shardedNode{Node: fake.NewNode()}
				node.hasMoved.Store(name == "shard")
				var scripter core.Scripter = node
				if name == "slot range" {
					scripter = node.Basic()
				}
				eng := fake.NewEngine(t, nil, scripter)
				for i := range others {
					fake.Lock(t, redlock.NewMutex(eng, "{other}"+strconv.Itoa(i)))
				}
				fake.Lock(t, redlock.NewMutex(eng, "lone"))

				synctest.Sleep(1500 * ms)
				node.hasMoved.Store(true)
				synctest.Sleep(others / tuning.MaxChecksPerInterval * time.Second)
				before := node.Count("check")
				synctest.Sleep(3 * time.Second)

				checks := node.Calls("check")[before:]
				want.Equal(t, "checks", len(checks), 3*tuning.MaxChecksPerInterval)
				checks = slices.DeleteFunc(checks, func(c fake.Call) bool { return c.Keys[0] != "lone" })
				want.Equal(t, "checks of the lone lease", len(checks), 3)
			})
		})
	}
}

func TestAllLeasesAreCheckedOnceOneIsLost(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		leases := holdLeases(t, 500, nil, node)
		node.On("check", fake.After(ms, fake.Refuse))
		synctest.Sleep(1100 * ms)
		want.Equal(t, "leases lost", countEnded(leases), len(leases))
	})
}

func TestSeveralLossesCauseOneCheckOfAllLeases(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		leases := holdLeases(t, 500, nil, node)
		node.On("check", fake.Refuse, fake.OK)
		node.On("extend", fake.Refuse)
		synctest.Sleep(1100 * ms)
		want.Equal(t, "leases lost", countEnded(leases), 1)

		checks := node.Count("check")
		want.ErrorIs(t, leases[499].Confirm(t.Context()), core.ErrLost)
		synctest.Sleep(100 * ms)
		want.Equal(t, "further checks", node.Count("check")-checks, 0)
	})
}

func TestOnlyLeasesThatAreHeldAtTheEndOfAnIntervalAreChecked(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newMutex(t, nil, node)
		for range 7 {
			lease := fake.Lock(t, m)
			synctest.Sleep(300 * ms)
			want.NoError(t, lease.Release(t.Context()))
		}
		want.Equal(t, "checks", node.Millis("check"), []int{1000, 2000})
	})
}

func TestChecksCanBeTurnedOff(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		leases := holdLeases(t, 2, &core.Options{DisableLossChecks: true}, node)
		node.On("extend", fake.Refuse)
		synctest.Sleep(5 * time.Second)
		want.ErrorIs(t, leases[0].Confirm(t.Context()), core.ErrLost)
		synctest.Sleep(time.Second)
		want.Equal(t, "checks", node.Count("check"), 0)
	})
}

func TestHungShardDoesNotStopAnotherFromResendingChecks(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := &shardedNode{Node: fake.NewNode()}
		node.hasMoved.Store(true)
		eng := fake.NewEngine[core.Scripter](t, nil, node)
		fake.Lock(t, redlock.NewMutex(eng, "other"))
		lease := fake.Lock(t, redlock.NewMutex(eng, "lone"))

		var copies atomic.Int64
		node.On("check", func(c fake.Call) any {
			if c.Keys[0] == "lone" && copies.Add(1) > tuning.MaxCheckResendsInFlight {
				return fake.Refuse(c)
			}
			return fake.Hang(c)
		})
		synctest.Sleep(tuning.GracePeriod)
		want.ErrorIs(t, context.Cause(lease.Context()), core.ErrLost)
	})
}

// Its copies would congest a slow link.
func TestLargeBatchOfChecksIsNotResent(t *testing.T) {
	const count = 500
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		holdLeases(t, count, nil, node)
		node.On("check", fake.Refuse, fake.After(150*ms, func(c fake.Call) any {
			if c.BatchSize > tuning.MaxChecksPerInterval {
				return fake.Hang(c)
			}
			return fake.OK(c)
		}))
		synctest.Sleep(3 * time.Second)

		large := slices.DeleteFunc(node.Calls("check"), func(c fake.Call) bool {
			return c.BatchSize <= tuning.MaxChecksPerInterval
		})
		want.Equal(t, "checks in large batches", len(large), node.Last("check").BatchSize)
	})
}

func TestHungNodeGetsOneCheckAtATimeAndDelaysNoOther(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(3)
		nodes[0].On("check", fake.Hang)
		unbatched := struct{ core.Scripter }{nodes[0]} // a batcher would hold back further checks by itself
		lease := fake.Lock(t, newMutex[core.Scripter](t, nil, unbatched, nodes[1], nodes[2]))
		synctest.Sleep(4100 * ms)

		sentAt := nodes[0].Millis("check")
		sentAt = slices.Delete(sentAt, 1, 1+tuning.MaxCheckResendsInFlight)
		want.Equal(t, "checks of the hung node, without their copies", sentAt, []int{1000, 4000})
		want.Equal(t, "checks of another", nodes[1].Millis("check"), []int{1000, 2000, 3000, 4000})
		want.NoError(t, lease.Context().Err())
	})
}

// A server that refuses writes still passes checks.
func TestChecksDoNotHideWhyExtensionsFail(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("extend", fake.Error("MISCONF Redis is unable to persist to disk."))
		awaitEnd(t, fake.Lock(t, newMutex(t, &core.Options{Observer: events.Observe}, node)))

		want.Equal(t, "checks", node.Count("check"), 29)
		want.Equal(t, "NodeDown events", len(events.Of(observe.NodeDown)), 1)
	})
}
