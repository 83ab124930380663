package transport_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
)

func TestCallsBeyondTheInFlightLimitShareBatches(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.After(100*ms, fake.OK))
		total := tuning.MaxBatchesInFlight + tuning.SmallBatchSize + 3
		calls := sendMany(t, newNode(t, nil, server), "key", total)
		want.Equal(t, "calls in flight", server.Count("work"), tuning.MaxBatchesInFlight)

		for _, call := range calls {
			want.NoError(t, call.wait().Err)
		}
		callsByBatchSize := map[int]int{}
		for _, call := range server.Calls("work") {
			callsByBatchSize[call.BatchSize]++
		}
		want.Equal(t, "calls by batch size", callsByBatchSize,
			map[int]int{1: tuning.MaxBatchesInFlight, tuning.SmallBatchSize: tuning.SmallBatchSize, 3: 3})
	})
}

func TestEachCallOfABatchGetsItsOwnReply(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		occupyAllSlots(t, node, server, fake.After(10*ms, fake.OK))

		server.On("work", fake.Reply("a"), fake.Loading, fake.Reply("c"))
		calls := sendMany(t, node, "key", 3)
		want.Equal(t, "first reply", calls[0].wait().Value, "a")
		want.ErrorContains(t, calls[1].wait().Err, "LOADING")
		want.Equal(t, "third reply", calls[2].wait().Value, "c")
		want.Equal(t, "batch size", server.Last("work").BatchSize, 3)
	})
}

func TestCallsWithoutPipeliningAreBounded(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.After(10*ms, fake.OK))
		calls := sendMany(t, newNode(t, nil, server.Basic()), "key", tuning.MaxSingleCallsInFlight+5)
		want.Equal(t, "calls in flight", server.Count("work"), tuning.MaxSingleCallsInFlight)
		for _, call := range calls {
			want.NoError(t, call.wait().Err)
		}
	})
}

func TestOnlyTwoBatchesWaitForReplicasAtATime(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.SetReplicas(1)
		server.On("work", fake.After(10*ms, fake.OK))
		calls := sendMany(t, newNode(t, &core.Options{MinReplicas: 1}, server), "key", 102)
		want.Equal(t, "calls in flight", server.Count("work"), 2)

		want.NoError(t, calls[101].wait().Err)
		want.Equal(t, "size of the third batch", server.Last("work").BatchSize, 100)
	})
}

func TestCanceledCallIsNeverSent(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		occupyAllSlots(t, node, server, fake.After(10*ms, fake.OK))

		c := newCall(t, "key")
		c.Ctx = fake.Timeout(t, ms)
		want.Equal(t, "result", start(node, c).wait(), transport.Result{Err: transport.ErrNotSent})
		synctest.Sleep(0)
		want.Equal(t, "calls", server.Count("work"), tuning.MaxBatchesInFlight)

		// The batch that turned out to be empty has given its slot back.
		occupyAllSlots(t, node, server, fake.Hang)
		want.Equal(t, "calls", server.Count("work"), 2*tuning.MaxBatchesInFlight)
	})
}

func TestCallIsDroppedAfterMaxNodeLag(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, &core.Options{Timeout: time.Hour}, server)
		occupyAllSlots(t, node, server, fake.After(tuning.MaxNodeLag, fake.OK))
		tooOld := send(t, node, "too old")
		c := newCall(t, "has a deadline")
		c.Deadline = time.Now().Add(time.Second)
		afterDeadline := start(node, c)
		c.Deadline = time.Now().Add(time.Hour)
		beforeDeadline := start(node, c)
		synctest.Sleep(ms)
		justInTime := send(t, node, "just in time")

		result := tooOld.wait()
		want.ErrorIs(t, result.Err, core.ErrNoReply)
		want.ErrorContains(t, result.Err, "queued for 30s")
		want.Equal(t, "temporary", node.Wrap(result.Err).Temporary(), true)
		want.Equal(t, "result", result, transport.Result{Err: result.Err})
		want.NoError(t, node.LatestFailure())
		want.NoError(t, justInTime.wait().Err)
		want.ErrorContains(t, afterDeadline.wait().Err, "never sent")
		want.NoError(t, beforeDeadline.wait().Err)
		want.Equal(t, "calls", server.Count("work"), tuning.MaxBatchesInFlight+2)
	})

	// Overdue single calls give up their slots, so it takes a steady overload to build a queue.
	fake.Subtest(t, "without pipelining", func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.After(900*ms, fake.OK))
		const roundsSentInTime = int(tuning.MaxNodeLag/(900*ms)) + 1
		const sentInTime = roundsSentInTime * tuning.MaxSingleCallsInFlight
		calls := sendMany(t, newNode(t, nil, server.Basic()), "key", sentInTime+1)

		want.NoError(t, calls[sentInTime-1].wait().Err)
		want.ErrorContains(t, calls[sentInTime].wait().Err, "never sent")
		want.Equal(t, "calls", server.Count("work"), sentInTime)
	})
}

func TestTimeToReplyStartsAgainAfterABacklog(t *testing.T) {
	for queuedFor, wantTime := range map[time.Duration]time.Duration{
		tuning.SchedulingAllowance:      tuning.SchedulingAllowance + time.Second,
		tuning.SchedulingAllowance + ms: time.Second,
	} {
		fake.Run(t, func(t *testing.T) {
			server := fake.NewNode()
			group := newGroup(t, nil, server)
			node := group.Nodes()[0]
			occupyAllSlots(t, node, server, fake.After(queuedFor, fake.OK))
			server.On("work", fake.OK)
			oldest := send(t, node, "oldest")
			synctest.Sleep(50 * ms)
			send(t, node, "in the same batch")
			want.NoError(t, oldest.wait().Err)

			synctest.Sleep(time.Second)
			want.Equal(t, "time for a call of the backlog", group.TimeToReplySince(fake.Start), wantTime)
			want.Equal(t, "time for a new call", group.TimeToReplySince(time.Now()), 0)
		})
	}
}

func TestLanesDoNotDelayEachOther(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		occupyAllSlots(t, node, server, fake.Hang)

		server.On("work", fake.OK)
		want.NoError(t, node.SendAndWait(transport.RenewalLane, newCall(t, "key")).Err)
		want.Equal(t, "time taken", fake.Now(), 0)
	})
}

// A shardedNode is a cluster in which the first letter of a key names its server. It cannot route keys that start
// with "?".
type shardedNode struct{ *fake.Node }

func (shardedNode) Route(key string) (string, bool) { return key[:1], key[0] != '?' }

func TestHungServerDelaysOnlyItsOwnKeys(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, shardedNode{server})
		occupyAllSlots(t, node, server, fake.Hang) // with the key "slow", so server "s" hangs

		server.On("work", fake.OK)
		want.Equal(t, "done on the hung server", sendMany(t, node, "same", 1)[0].isDone(), false)
		want.Equal(t, "done on another server", sendMany(t, node, "other", 1)[0].isDone(), true)
	})
}

func TestCallsWithoutARouteAreNotBatched(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Hang)
		sendMany(t, newNode(t, nil, shardedNode{server}), "?", 20)
		want.Equal(t, "calls in flight", server.Count("work"), 20)
	})
}

func TestOverdueSingleCallsGiveUpTheirSlots(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", func(c fake.Call) any {
			if strings.HasPrefix(c.Keys[0], "hung") {
				return fake.Hang(c)
			}
			return fake.OK(c)
		})
		node := newNode(t, nil, server.Basic())
		sendMany(t, node, "hung", tuning.MaxSingleCallsInFlight)

		want.NoError(t, send(t, node, "healthy").wait().Err)
		want.Equal(t, "time of the reply", fake.Now(), time.Second)
	})
}

type userKey struct{}

func TestCallsCarryNoContextValues(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		c := newCall(t, "key")
		c.Ctx = context.WithValue(c.Ctx, userKey{}, "alice")
		want.NoError(t, start(newNode(t, nil, server), c).wait().Err)
		want.Equal(t, "value", server.Last("work").Context.Value(userKey{}), nil)
	})
}
