package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/redlock"
)

func TestAcquireArguments(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		want.NoError(t, tryLockErr(t, newMutex(t, nil, node)))
		want.Equal(t, "defaults", node.Last("acquire").Args[1:], []string{"write", "30000", "35000", "1"})

		opts := &core.Options{Expiry: 1500 * ms, TokenRetention: time.Minute, RestartGuard: 7 * time.Second}
		want.NoError(t, tryLockErr(t, newMutex(t, opts, node)))
		want.Equal(t, "with options", node.Last("acquire").Args[1:],
			[]string{"write", "1500", "61500", "1", "", "0", "0", "7000"})

		want.NoError(t, tryLockErr(t, withTTL(newMutex(t, nil, node), 100*ms+time.Nanosecond)))
		want.Equal(t, "TTL rounded up", node.Last("acquire").Arg(3), "101")
	})
}

func TestSeveralNodesAreProposedTheSameToken(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(2)
		fake.Lock(t, newMutex(t, nil, nodes...))
		for _, node := range nodes {
			want.Equal(t, "proposed token", node.Last("acquire").Arg(7), fmt.Sprint(time.Now().UnixMicro()))
		}
	})
}

func TestEveryAttemptHasANewIDWithTheLabel(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newMutex(t, &core.Options{Label: "web-1"}, node)
		fake.Lock(t, m)
		fake.Lock(t, m)

		first, second := node.Calls("acquire")[0].ID(), node.Calls("acquire")[1].ID()
		if first == second || !strings.HasSuffix(first, ":web-1") {
			t.Errorf("IDs = %q and %q, want different ones that end in the label", first, second)
		}
	})
}

func TestQueueEntry(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.After(10*ms, fake.Queue(1)))
		fake.Go(t.Context(), newMutex(t, nil, node).Lock)
		synctest.Sleep(10 * ms)

		// An entry is its TTL, the claim window, the time waited, the mode and the channel.
		calls, channel := node.Calls("acquire"), node.Last("subscribe").Keys[0]
		want.Equal(t, "before subscribing", calls[0].Arg(acquireEntry), "3800 300 0 write "+channel)
		want.Equal(t, "once subscribed", calls[1].Arg(acquireEntry), "3800 140 10 write "+channel)
	})
}

func TestClaimWindowDoublesAfterAMissedTurn(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		requeued := fake.Reply([]any{int(engine.Queued), 1, 1, -1, 0})
		node.On("acquire", requeued, fake.Queue(1), requeued)
		fake.Go(t.Context(), newMutex(t, nil, node).Lock)
		synctest.Sleep(3 * time.Second)

		var windows []string
		for _, call := range node.Calls("acquire")[1:] {
			windows = append(windows, strings.Fields(call.Arg(acquireEntry))[1])
		}
		want.Equal(t, "claim windows", windows, []string{"100", "100", "200", "400", "800", "1600", "3000", "3000"})
	})
}

func TestExtensionNamesOnlyKeysThatExist(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		extendedKeys := func(l core.Locker) []string {
			want.NoError(t, fake.Lock(t, l).Confirm(t.Context()))
			return node.Last("extend").Keys
		}
		eng := fake.NewEngine(t, nil, node)
		guarded := fake.NewEngine(t, &core.Options{RestartGuard: time.Minute}, node)

		want.Equal(t, "mutex", extendedKeys(redlock.NewMutex(eng, "m")), []string{"m", "m{m}:redlatch:state"})
		want.Equal(t, "reader", extendedKeys(redlock.NewRWMutex(eng, "m").RLocker()), []string{"m{m}:redlatch:rw"})
		want.Equal(t, "guarded reader", extendedKeys(redlock.NewRWMutex(guarded, "m").RLocker()),
			[]string{"m{m}:redlatch:rw", "m{m}:redlatch:rw:state"})
	})
}

// Checks docs/guarantees.md#late-requests-do-no-harm.
func TestReleasedAcquisitionSendsNothingElse(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		a := resourceOf(newMutex(t, nil, node)).NewAcquisition()
		<-a.Acquire(engine.AcquireRequest{})
		<-a.Release(engine.ReleaseRequest{})

		want.Equal(t, "Acquire", (<-a.Acquire(engine.AcquireRequest{Wait: true})).Status, engine.Failed)
		want.Equal(t, "StoreToken", (<-a.StoreToken(1)).Status, engine.Failed)
		want.Equal(t, "calls", node.Count("acquire")+node.Count("extend"), 1)
	})
}
