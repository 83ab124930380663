//go:build go1.25

package core_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/fake"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/internal/want"
	"github.com/redlatch/redlatch/redlock"
)

func TestOnlyUncachedScriptsAreSentAgain(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		client := fake.NewClient(t, nil, node)
		occupyAllSlots(t, client, node, fake.After(10*ms, grant))

		noScript := fake.Reply(core.ErrNoScript)
		node.On("acquire", noScript, fake.Grant(2), noScript, fake.Grant(1), fake.Grant(3))
		for i, call := range tryLockMany(t, client, "m", 3) {
			want.Equal(t, "token", call.Lease(t).Token(), int64(i+1))
		}
		want.Equal(t, "size of the second batch", node.Last("acquire").BatchSize, 2)
	})
}

func TestAdapterPanicIsANodeError(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", func(fake.Call) any { panic("boom") }, grant)
		m := newMutex(t, nil, node)

		want.ErrorContains(t, tryLockErr(t, m), "node 0: the Redis client panicked: boom")
		want.NoError(t, tryLockErr(t, m))
	})
}

type panickingHints struct{ *fake.Node }

func (panickingHints) Route(string) (string, bool) { panic("Route") }
func (panickingHints) Addr() string                { panic("Addr") }
func (panickingHints) Refresh()                    { panic("Refresh") }

func TestPanicsInHintsAreIgnored(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Unreachable, grant)
		m := newMutex(t, nil, panickingHints{node})

		want.ErrorContains(t, tryLockErr(t, m), "node 0: dial tcp")
		want.NoError(t, tryLockErr(t, m))
	})
}

type droppingPipeliner struct{ *fake.Node }

func (droppingPipeliner) Pipeline(context.Context, []core.Call) ([]any, error) { return nil, nil }

func TestMissingRepliesAreAnError(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		err := tryLockErr(t, newMutex(t, nil, droppingPipeliner{fake.NewNode()}))
		want.ErrorContains(t, err, "the adapter returned 0 replies for 1 calls")
	})
}

func TestMalformedReplyIsNoGrant(t *testing.T) {
	for _, reply := range []any{nil, "OK", -1, 4, []any{}, []any{1, "2"}, []any{1, 2, 3, 4, 5, 6}} {
		fake.Subtest(t, fmt.Sprint(reply), func(t *testing.T) {
			node := fake.NewNode()
			node.On("acquire", fake.Reply(reply))
			err := tryLockErr(t, newMutex(t, nil, node))
			want.ErrorIs(t, err, core.ErrInvalid)
			want.ErrorContains(t, err, "unexpected reply")
		})
	}
}

func TestGrantNeedsEnoughReplicas(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newMutex(t, &core.Options{MinReplicas: 2}, node)

		node.SetReplicas(1)
		err := tryLockErr(t, m)
		want.ErrorContains(t, err, "fewer than 2 replicas (Options.MinReplicas) acknowledged the write within 750ms")
		fake.Sleep(0)
		want.Equal(t, "released ID", node.Last("release").ID(), node.Last("acquire").ID())

		node.SetReplicas(2)
		want.NoError(t, tryLockErr(t, m))
		want.Equal(t, "replicas waited for", node.Last("acquire").Replicas, 2)
	})
}

type nodeWithoutWait struct{ *fake.Node }

func (n nodeWithoutWait) PipelineAndWait(ctx context.Context, calls []core.Call, _ int, _ time.Duration) (
	[]any, int, error,
) {
	replies, _ := n.Pipeline(ctx, calls)
	return replies, 0, errors.New("NOPERM this user has no permissions to run the 'wait' command")
}

func TestGrantIsUndoneIfWaitIsDenied(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		err := tryLockErr(t, newMutex(t, &core.Options{MinReplicas: 1}, nodeWithoutWait{node}))
		want.ErrorContains(t, err, "Options.MinReplicas needs the command WAIT")
		fake.Sleep(0)
		want.Equal(t, "releases", node.Count("release"), 1)
	})
}

func TestExtensionNeedsReplicasButReleaseDoesNot(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.SetReplicas(1)
		lease := fake.Lock(t, newMutex(t, &core.Options{MinReplicas: 1}, node))
		want.NoError(t, lease.Confirm(t.Context()))

		node.SetReplicas(0)
		fake.Sleep(time.Second)
		want.ErrorContains(t, lease.Confirm(t.Context()), "NOREPLICAS")
		want.Equal(t, "deadline", validUntil(lease), defaultValidity)

		want.NoError(t, lease.Release(t.Context()))
		want.Equal(t, "replicas that the release waited for", node.Last("release").Replicas, 0)
	})
}

func TestMissingReplicasFailOnlyTheCallsThatNeedThem(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.SetReplicas(1)
		client := fake.NewClient(t, &core.Options{MinReplicas: 1}, node)
		m := redlock.NewMutex(client, "m")
		lease := fake.Lock(t, m)
		node.On("acquire", fake.After(10*ms, grant))
		tryLockMany(t, client, "slow", tuning.MaxReplicatedBatchesInFlight) // the next calls queue behind these

		node.SetReplicas(0)
		acquire := fake.Go(t.Context(), redlock.NewMutex(client, "other").TryLock)
		release := fake.Go(t.Context(), func(ctx context.Context) (*core.Lease, error) {
			return nil, lease.Release(ctx)
		})
		want.NoError(t, resourceOf(m).RequestRelease(t.Context()))
		want.NoError(t, release.Err())
		want.ErrorContains(t, acquire.Err(), "NOREPLICAS")
		want.Equal(t, "batch size", node.Last("acquire").BatchSize, 3)
	})
}

func TestOnlyTwoBatchesWaitForReplicasAtATime(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.SetReplicas(1)
		node.On("acquire", fake.After(10*ms, grant))
		calls := tryLockMany(t, fake.NewClient(t, &core.Options{MinReplicas: 1}, node), "m", 102)
		want.Equal(t, "calls in flight", node.Count("acquire"), 2)

		for _, call := range calls {
			call.Lease(t)
		}
		want.Equal(t, "size of the third batch", node.Last("acquire").BatchSize, 100)
	})
}

func TestOneDeadConnectionCostsNoOtherLeaseWithMinReplicas(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.SetReplicas(1)
		node.On("acquire", fake.After(ms, grant))
		node.On("extend", fake.Hang, fake.After(20*ms, fake.OK))
		client := fake.NewClient(t, &core.Options{MinReplicas: 1, Expiry: time.Second}, node)
		var leases []*core.Lease
		for i := range 20 {
			leases = append(leases, fake.Lock(t, redlock.NewMutex(client, strconv.Itoa(i))))
		}

		fake.Sleep(5 * time.Second)
		for _, lease := range leases[1:] {
			want.NoError(t, cause(lease))
		}
	})
}

func TestWaitingForReplicasDoesNotCauseRetransmissions(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.SetReplicas(1)
		node.On("acquire", fake.After(ms, grant), fake.After(750*ms, grant))
		m := newMutex(t, &core.Options{MinReplicas: 1}, node)
		fake.Lock(t, m)
		fake.Lock(t, m)
		want.Equal(t, "sends", node.Count("acquire"), 2)
	})
}
