package engine_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/redlock"
)

// These tests are about how locks use the transport, which has its own tests.

// saturateNode starts as many batches as may be in flight, so that further calls are queued.
func saturateNode(t *testing.T, eng *engine.Engine, node *fake.Node, reply fake.Handler) {
	node.On("acquire", reply)
	tryLockMany(t, eng, "slow", tuning.MaxBatchesInFlight)
}

// Checks docs/guarantees.md#one-holder-at-a-time.
func TestLateReplyCountsFromItsOwnSend(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.After(1500*ms, grant), fake.Disconnect, fake.Unreachable)
		lease := fake.Lock(t, newMutex(t, nil, node))

		want.Equal(t, "sends", node.Millis("acquire"), []int{0, 1000, 1000})
		want.Equal(t, "deadline", validUntil(lease), defaultValidity)
	})
}

func TestTimeoutAndValidityCountFromTheSend(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		eng := fake.NewEngine(t, &core.Options{Timeout: 150 * ms}, node)
		saturateNode(t, eng, node, fake.After(100*ms, grant))

		lease := fake.Lock(t, redlock.NewMutex(eng, "m"))
		want.Equal(t, "time of the grant", fake.Now(), 200*ms)
		want.Equal(t, "deadline", validUntil(lease), 100*ms+defaultValidity)
	})
}

func TestAttemptThatWasNeverSentIsNotReleased(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		eng := fake.NewEngine(t, nil, node)
		saturateNode(t, eng, node, fake.After(10*ms, grant))

		_, err := redlock.NewMutex(eng, "m").TryLock(fake.Timeout(t, ms))
		want.ErrorIs(t, err, context.DeadlineExceeded)
		synctest.Sleep(time.Second)
		want.Equal(t, "acquire calls", node.Count("acquire"), tuning.MaxBatchesInFlight)
		want.Equal(t, "release calls", node.Count("release"), 0)
	})
}

func TestExtensionsDoNotQueueBehindAcquisitions(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		eng := fake.NewEngine(t, nil, node)
		lease := fake.Lock(t, redlock.NewMutex(eng, "m"))
		saturateNode(t, eng, node, fake.Hang)

		want.NoError(t, lease.Confirm(t.Context()))
		want.Equal(t, "time taken", fake.Now(), 0)
	})
}

func TestAutomaticExtensionsDoNotQueueBehindAcquisitions(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		eng := fake.NewEngine(t, &core.Options{Expiry: 3 * time.Second}, node)
		fake.Lock(t, redlock.NewMutex(eng, "m"))
		saturateNode(t, eng, node, fake.Hang)

		synctest.Sleep(2 * time.Second)
		want.Equal(t, "extensions", node.Millis("extend"), []int{1000, 2000})
	})
}

func TestDuplicateFailsLaterCallsDespiteAMajority(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		a, b := fake.NewNode(), fake.NewNode()
		m := newMutex[core.Scripter](t, nil, a, b, b.Basic())
		_ = tryLockErr(t, m)
		synctest.Sleep(0)
		want.ErrorIs(t, tryLockErr(t, m), core.ErrInvalid)
	})
}

func TestMalformedReplyIsNoGrant(t *testing.T) {
	for _, reply := range []any{nil, "OK", -1, 5, []any{}, []any{1, "2"}, []any{1, 2, 3, 4, 5, 6}} {
		fake.Subtest(t, fmt.Sprint(reply), func(t *testing.T) {
			node := fake.NewNode()
			node.On("acquire", fake.Reply(reply))
			err := tryLockErr(t, newMutex(t, nil, node))
			want.ErrorIs(t, err, core.ErrInvalid)
			want.ErrorContains(t, err, "unexpected reply")
		})
	}
}

func TestRefusalMayNameTheHolderInBytes(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Reply([]any{int(engine.Refused), []any{[]byte("holder"), 1000}}))
		want.ErrorIs(t, tryLockErr(t, newMutex(t, nil, node)), core.ErrNotAcquired)
	})
}

func TestGrantNeedsEnoughReplicas(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newMutex(t, &core.Options{MinReplicas: 2}, node)

		node.SetReplicas(1)
		err := tryLockErr(t, m)
		want.ErrorContains(t, err, "fewer than 2 replicas (Options.MinReplicas) acknowledged the write within 750ms")
		synctest.Sleep(0)
		want.Equal(t, "released ID", node.Last("release").ID(), node.Last("acquire").ID())

		node.SetReplicas(2)
		want.NoError(t, tryLockErr(t, m))
		want.Equal(t, "replicas waited for", node.Last("acquire").Replicas, 2)
	})
}

type nodeWithFailingWait struct {
	*fake.Node
	reply string
}

func (n nodeWithFailingWait) PipelineAndWait(ctx context.Context, calls []core.Call, _ int, _ time.Duration) (
	[]any, int, error,
) {
	replies, _ := n.Pipeline(ctx, calls)
	return replies, 0, errors.New(n.reply)
}

func TestGrantIsUndoneIfWaitFails(t *testing.T) {
	const hint = "Options.MinReplicas needs the command WAIT"
	for reply, needsHint := range map[string]bool{
		"NOPERM this user has no permissions to run the 'wait' command": true,
		"ERR unknown command 'WAIT'":                                    true,
		"UNBLOCKED force unblock from blocking operation":               false,
		"ERR WAIT cannot be used with replica instances":                false,
	} {
		fake.Subtest(t, reply, func(t *testing.T) {
			node := fake.NewNode()
			err := tryLockErr(t, newMutex(t, &core.Options{MinReplicas: 1}, nodeWithFailingWait{node, reply}))
			want.ErrorContains(t, err, reply)
			want.Equal(t, "the error has the hint", strings.Contains(err.Error(), hint), needsHint)
			synctest.Sleep(0)
			want.Equal(t, "releases", node.Count("release"), 1)
		})
	}
}

func TestExtensionNeedsReplicasButReleaseDoesNot(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.SetReplicas(1)
		m := newMutex(t, &core.Options{MinReplicas: 1}, node)
		lease, fixed := fake.Lock(t, m), fake.Lock(t, withTTL(m, time.Minute))
		want.NoError(t, lease.Confirm(t.Context()))

		node.SetReplicas(0)
		synctest.Sleep(time.Second)
		want.ErrorContains(t, lease.Confirm(t.Context()), "NOREPLICAS")
		want.ErrorContains(t, fixed.Confirm(t.Context()), "NOREPLICAS")
		want.Equal(t, "deadline", validUntil(lease), defaultValidity)

		want.NoError(t, lease.Release(t.Context()))
		want.Equal(t, "replicas that the release waited for", node.Last("release").Replicas, 0)
	})
}

func TestOneDeadConnectionCostsNoOtherLeaseWithMinReplicas(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.SetReplicas(1)
		node.On("acquire", fake.After(ms, grant))
		node.On("extend", fake.Hang, fake.After(20*ms, fake.OK))
		eng := fake.NewEngine(t, &core.Options{MinReplicas: 1, Expiry: time.Second}, node)
		var leases []*core.Lease
		for i := range 20 {
			leases = append(leases, fake.Lock(t, redlock.NewMutex(eng, strconv.Itoa(i))))
		}

		synctest.Sleep(5 * time.Second)
		for _, lease := range leases[1:] {
			want.NoError(t, cause(lease))
		}
	})
}
