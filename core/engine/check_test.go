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

// A pooledNode has a client with some idle connections, none of which is ever returned. Only checks use them.
type pooledNode struct {
	*fake.Node
	idle       int
	otherDials atomic.Int64
	isUnsure   bool // every other count is unknown
}

func (n *pooledNode) Dials(string) (count int64, ok bool) {
	checks := n.Count("check")
	isUnknown := n.isUnsure && checks%2 == 0
	return int64(max(checks-n.idle, 0)) + n.otherDials.Load(), !isUnknown
}

// holdLease returns a lease whose first check is due after a second.
func (n *pooledNode) holdLease(t *testing.T) *core.Lease {
	n.On("acquire", fake.After(time.Microsecond, fake.Grant(fake.Token))) // so that the round trip is known
	return fake.Lock(t, redlock.NewMutex(fake.NewEngine[core.Scripter](t, nil, n), "lock"))
}

func TestCheckIsResentQuicklyUntilTheClientDials(t *testing.T) {
	allCopies := []int{1000, 1200, 1300, 1400, 1500, 1600, 1700, 1800, 1900, 2000, 2100}
	for name, tt := range map[string]struct {
		idle     int
		isUnsure bool
		want     []int // milliseconds
	}{
		"one idle connection":   {idle: 1, want: []int{1000, 1200, 2000, 2800}},
		"four idle connections": {idle: 4, want: []int{1000, 1200, 1300, 1400, 1500, 2300, 3100}},
		"no dial":               {idle: 100, want: allCopies},
		"unknown counts":        {idle: 1, isUnsure: true, want: allCopies},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := &pooledNode{Node: fake.NewNode(), idle: tt.idle, isUnsure: tt.isUnsure}
			node.holdLease(t)
			node.On("check", fake.Hang)
			synctest.Sleep(3500 * ms)
			want.Equal(t, "checks", node.Millis("check"), tt.want)
		})
	}
}

// The server restarts just after a check, and the dial comes just after a copy has taken the last dead connection.
// Checks docs/guarantees.md#a-holder-stops-within-the-grace-period.
func TestDialOfAnotherCallDoesNotCostAHolderTheGracePeriod(t *testing.T) {
	const dead, roundTrips = 10, 160 * ms // eight of 20 ms: TCP, TLS, the handshake and NOSCRIPT
	fake.Run(t, func(t *testing.T) {
		node := &pooledNode{Node: fake.NewNode(), idle: dead}
		lease := node.holdLease(t)
		node.On("check", func(c fake.Call) any {
			if node.Count("check") > dead {
				return fake.After(roundTrips, fake.Refuse)(c)
			}
			if node.Count("check") == dead {
				node.otherDials.Add(1)
			}
			return fake.Hang(c)
		})

		synctest.Sleep(tuning.GracePeriod)
		want.ErrorIs(t, context.Cause(lease.Context()), core.ErrLost)
		want.Equal(t, "the last copy was delayed", node.Last("check").At > 2500*ms, true)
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
