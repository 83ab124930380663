//go:build go1.25

package core_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/fake"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/internal/want"
	"github.com/redlatch/redlatch/redlock"
)

func TestCallsBeyondTheInFlightLimitShareBatches(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.After(10*ms, grant))
		total := tuning.MaxBatchesInFlight + tuning.MaxBatchSize + 3
		calls := tryLockMany(t, fake.NewClient(t, nil, node), "m", total)
		want.Equal(t, "calls in flight", node.Count("acquire"), tuning.MaxBatchesInFlight)

		for _, call := range calls {
			call.Lease(t)
		}
		callsByBatchSize := map[int]int{}
		for _, call := range node.Calls("acquire") {
			callsByBatchSize[call.BatchSize]++
		}
		want.Equal(t, "calls by batch size", callsByBatchSize,
			map[int]int{1: tuning.MaxBatchesInFlight, tuning.MaxBatchSize: tuning.MaxBatchSize, 3: 3})
	})
}

func TestEachCallOfABatchGetsItsOwnReply(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		client := fake.NewClient(t, nil, node)
		occupyAllSlots(t, client, node, fake.After(10*ms, grant))

		node.On("acquire", fake.Grant(7), fake.Loading, fake.Refuse)
		calls := tryLockMany(t, client, "m", 3)
		want.Equal(t, "token", calls[0].Lease(t).Token(), 7)
		want.ErrorContains(t, calls[1].Err(), "LOADING")
		want.ErrorIs(t, calls[2].Err(), core.ErrNotAcquired)
		want.Equal(t, "batch size", node.Last("acquire").BatchSize, 3)
	})
}

// occupyAllSlots starts as many batches as may be in flight, so that further calls are queued.
func occupyAllSlots(t *testing.T, client *core.Client, node *fake.Node, reply fake.Handler) {
	node.On("acquire", reply)
	tryLockMany(t, client, "slow", tuning.MaxBatchesInFlight)
}

func TestCallsWithoutPipeliningAreBounded(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.After(10*ms, grant))
		calls := tryLockMany(t, fake.NewClient(t, nil, node.Basic()), "m", tuning.MaxSingleCallsInFlight+5)
		want.Equal(t, "calls in flight", node.Count("acquire"), tuning.MaxSingleCallsInFlight)
		for _, call := range calls {
			call.Lease(t)
		}
	})
}

func TestCanceledCallIsNeverSent(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		client := fake.NewClient(t, nil, node)
		occupyAllSlots(t, client, node, fake.After(10*ms, grant))

		_, err := redlock.NewMutex(client, "m").TryLock(fake.Timeout(t, ms))
		want.ErrorIs(t, err, context.DeadlineExceeded)
		fake.Sleep(time.Second)
		want.Equal(t, "acquire calls", node.Count("acquire"), tuning.MaxBatchesInFlight)
		want.Equal(t, "release calls", node.Count("release"), 0)

		// The batch that turned out to be empty has given its slot back.
		occupyAllSlots(t, client, node, fake.Hang)
		want.Equal(t, "acquire calls", node.Count("acquire"), 2*tuning.MaxBatchesInFlight)
	})
}

func TestTimeoutAndValidityCountFromTheSend(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		client := fake.NewClient(t, &core.Options{Timeout: 150 * ms}, node)
		occupyAllSlots(t, client, node, fake.After(100*ms, grant))

		lease := fake.Lock(t, redlock.NewMutex(client, "m"))
		want.Equal(t, "time of the grant", fake.Now(), 200*ms)
		want.Equal(t, "deadline", validUntil(lease), 100*ms+defaultValidity)
	})
}

func TestExtensionsDoNotQueueBehindAcquisitions(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		client := fake.NewClient(t, nil, node)
		lease := fake.Lock(t, redlock.NewMutex(client, "m"))
		occupyAllSlots(t, client, node, fake.Hang)

		want.NoError(t, lease.Confirm(t.Context()))
		want.Equal(t, "time taken", fake.Now(), 0)
	})
}

func TestAutomaticExtensionsDoNotQueueBehindAcquisitions(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		client := fake.NewClient(t, &core.Options{Expiry: 3 * time.Second}, node)
		fake.Lock(t, redlock.NewMutex(client, "m"))
		occupyAllSlots(t, client, node, fake.Hang)

		fake.Sleep(2 * time.Second)
		want.Equal(t, "extensions", node.Millis("extend"), []int{1000, 2000})
	})
}

// A shardedNode is a cluster in which the first letter of a key names its server. It cannot route keys that start
// with "?".
type shardedNode struct{ *fake.Node }

func (shardedNode) Route(key string) (string, bool) { return key[:1], key[0] != '?' }

func TestHungServerDelaysOnlyItsOwnKeys(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		client := fake.NewClient(t, nil, shardedNode{node})
		occupyAllSlots(t, client, node, fake.Hang)

		node.On("acquire", grant)
		want.Equal(t, "done on the hung server", tryLockMany(t, client, "same", 1)[0].Done(), false)
		want.Equal(t, "done on another server", tryLockMany(t, client, "other", 1)[0].Done(), true)
	})
}

func TestCallsWithoutARouteAreNotBatched(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Hang)
		tryLockMany(t, fake.NewClient(t, nil, shardedNode{node}), "?", 20)
		want.Equal(t, "calls in flight", node.Count("acquire"), 20)
	})
}

func TestOverdueSingleCallsGiveUpTheirSlots(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", func(c fake.Call) any {
			if strings.HasPrefix(c.Keys[0], "hung") {
				return fake.Hang(c)
			}
			return grant(c)
		})
		client := fake.NewClient(t, nil, node.Basic())
		tryLockMany(t, client, "hung", tuning.MaxSingleCallsInFlight)

		fake.Lock(t, redlock.NewMutex(client, "healthy"))
		want.Equal(t, "time of the grant", fake.Now(), time.Second)
	})
}

func TestCallsCarryNoContextValues(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		fake.Go(context.WithValue(t.Context(), userKey{}, "alice"), newMutex(t, nil, node).Lock).Lease(t)
		want.Equal(t, "value", node.Last("acquire").Context.Value(userKey{}), nil)
	})
}

type userKey struct{}
