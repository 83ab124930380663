package engine_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/observe"
)

func TestLeaseIsExtendedAtItsCadence(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("acquire", fake.After(20*ms, grant))
		node.On("extend", fake.After(50*ms, fake.OK))
		lease := fake.Lock(t, newMutex(t, &core.Options{Observer: events.Observe}, node))
		want.Equal(t, "deadline", validUntil(lease), defaultValidity)

		synctest.Sleep(35 * time.Second)
		want.Equal(t, "extensions", node.Millis("extend"), []int{10000, 20000, 30000})
		want.Equal(t, "arguments", node.Last("extend").Args[1:], []string{"30000", "35000", "1000"})
		want.Equal(t, "deadline", validUntil(lease), 30*time.Second+defaultValidity)
		want.Equal(t, "validity left", events.Of(observe.Extended)[0].Validity, defaultValidity-10050*ms)
	})
}

func TestIdleLeaseHasNoGoroutine(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		eng := fake.NewEngine(t, nil, fake.NewNode())
		before := runtime.NumGoroutine()
		tryLockMany(t, eng, "m", 100)
		synctest.Sleep(15 * time.Second)
		if added := runtime.NumGoroutine() - before; added >= 50 { // the count includes some that have just ended
			t.Errorf("100 leases have %d goroutines", added)
		}
	})
}

func TestSlowGrantIsRejected(t *testing.T) {
	for delay, accepted := range map[time.Duration]bool{88 * ms: true, 89 * ms: false} {
		fake.Run(t, func(t *testing.T) {
			node := fake.NewNode()
			node.On("acquire", fake.After(delay, grant))
			err := tryLockErr(t, newMutex(t, &core.Options{Expiry: time.Second, MinValidity: 900 * ms}, node))
			synctest.Sleep(0)
			want.Equal(t, "accepted", err == nil, accepted)
			want.Equal(t, "released", node.Count("release") == 1, !accepted)
		})
	}
}

func TestFailedExtensionIsRetried(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("extend", fake.Loading, fake.Unreachable, fake.NoAuth, fake.OK)
		lease := fake.Lock(t, newMutex(t, &core.Options{Observer: events.Observe}, node))

		synctest.Sleep(15 * time.Second)
		want.Equal(t, "tries", node.Millis("extend"), []int{10000, 10010, 10030, 10070})
		want.Equal(t, "deadline", validUntil(lease), 10070*ms+defaultValidity)
		want.Equal(t, "events", events.Summary(observe.ExtensionFailed), []string{"extension failed"})
	})
}

func TestLeaseSurvivesAnOutageThatEndsJustInTime(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.Loading)
		lease := fake.Lock(t, newMutex(t, nil, node))
		synctest.Sleep(defaultValidity - 20*ms)

		node.On("extend", fake.OK)
		synctest.Sleep(time.Minute)
		want.NoError(t, cause(lease))
	})
}

func TestExtensionMayTakeLongerThanTheTimeout(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.After(15*time.Second, fake.OK))
		lease := fake.Lock(t, newMutex(t, nil, node))
		synctest.Sleep(26 * time.Second)
		want.Equal(t, "deadline", validUntil(lease), 10*time.Second+defaultValidity)
	})
}

func TestStuckExtensionDoesNotOutliveItsDeadline(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.Hang)
		lease := fake.Lock(t, newMutex(t, nil, node))
		synctest.Sleep(defaultValidity - 100*ms)

		// Confirm saves the lease, while the automatic extension is still waiting for a reply.
		node.On("extend", fake.OK)
		want.NoError(t, lease.Confirm(t.Context()))
		synctest.Sleep(time.Minute)
		want.NoError(t, cause(lease))
	})
}

func TestLeaseIsLostAtItsDeadline(t *testing.T) {
	for text, reply := range map[string]fake.Handler{
		"LOADING":  fake.Loading,
		"no reply": fake.After(20*time.Second, fake.OK),
	} {
		fake.Subtest(t, text, func(t *testing.T) {
			var events fake.Events
			node := fake.NewNode()
			node.On("extend", reply)
			lease := fake.Lock(t, newMutex(t, &core.Options{Observer: events.Observe}, node))
			lost := lease.Lost()

			want.Equal(t, "end of the lease", awaitEnd(t, lease), defaultValidity)
			want.Equal(t, "Lost is closed", fake.IsClosed(lost), true)
			want.ErrorContains(t, cause(lease), "no extension was confirmed before the deadline: node 0: "+text)
			want.Equal(t, "releases before Release", node.Count("release"), 0)

			// Neither a late reply nor a call of Release changes the outcome.
			extensions := node.Count("extend")
			synctest.Sleep(time.Minute)
			want.ErrorIs(t, lease.Release(t.Context()), core.ErrLost)
			want.Equal(t, "the token counts as used", node.Last("release").Arg(releaseTokenWasUsed), "1")
			want.Equal(t, "deadline", validUntil(lease), defaultValidity)
			want.Equal(t, "extensions", node.Count("extend"), extensions)
			want.Equal(t, "releases", node.Count("release"), 1)
			want.Equal(t, "events", events.Summary(observe.Lost, observe.Released), []string{"lost: deadline"})
		})
	}
}

func TestLeaseIsLostWhenTheLockIsMissing(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("extend", fake.Refuse)
		lease := fake.Lock(t, newMutex(t, &core.Options{Observer: events.Observe}, node))

		want.Equal(t, "end of the lease", awaitEnd(t, lease), 10*time.Second)
		want.Equal(t, "deadline", validUntil(lease), 10*time.Second)
		want.Equal(t, "releases", node.Count("release"), 1)
		want.Equal(t, "events", events.Summary(observe.Lost), []string{"lost: missing"})

		want.ErrorIs(t, lease.Release(t.Context()), core.ErrLost)
		want.Equal(t, "releases after Release", node.Count("release"), 1)
	})
}

func TestRevokedLockIsKeptUntilTheHolderReleasesIt(t *testing.T) {
	for script, end := range map[string]time.Duration{"check": time.Second, "extend": 10 * time.Second} {
		fake.Subtest(t, script, func(t *testing.T) {
			node := fake.NewNode()
			node.On(script, fake.Revoked)
			lease := fake.Lock(t, newMutex(t, nil, node))
			want.Equal(t, "end of the lease", awaitEnd(t, lease), end)

			synctest.Sleep(15*time.Second - end)
			want.ErrorIs(t, lease.Release(t.Context()), core.ErrLost, core.ErrRevoked)
			want.Equal(t, "releases", node.Millis("release"), []int{15000})
		})
	}
}

func TestConfirm(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.OK, fake.Error("NOPERM denied"), fake.After(100*ms, fake.OK), fake.Refuse)
		lease := fake.Lock(t, newMutex(t, nil, node))
		synctest.Sleep(time.Second)

		want.NoError(t, lease.Confirm(t.Context()))
		synctest.Sleep(time.Second)
		want.ErrorContains(t, lease.Confirm(t.Context()), `mutex "m": node 0: NOPERM`)
		want.ErrorIs(t, lease.Confirm(fake.Timeout(t, ms)), context.DeadlineExceeded)
		want.Equal(t, "deadline", validUntil(lease), time.Second+defaultValidity)
		want.NoError(t, cause(lease))

		want.ErrorIs(t, lease.Confirm(t.Context()), core.ErrLost)
		want.ErrorIs(t, cause(lease), core.ErrLost)
	})
}

func TestConfirmDoesNotPostponeAutomaticExtensions(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		lease := fake.Lock(t, newMutex(t, nil, node))
		synctest.Sleep(5 * time.Second)
		want.NoError(t, lease.Confirm(t.Context()))
		synctest.Sleep(15 * time.Second)
		want.Equal(t, "extensions", node.Millis("extend"), []int{5000, 10000, 20000})
	})
}

func TestConfirmTimesOutBehindAutomaticExtensions(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.Hang)
		mutex := newMutex(t, nil, node) // the fake node grants it to everyone
		var lease *core.Lease
		for range 20 { // more extensions than there are batches in flight
			lease = fake.Lock(t, mutex)
			synctest.Sleep(ms)
		}
		synctest.Sleep(11 * time.Second)

		start := time.Now()
		want.ErrorIs(t, lease.Confirm(t.Context()), core.ErrNoReply)
		want.Equal(t, "duration of Confirm", time.Since(start), 3*time.Second)
	})
}

func TestOvertakenExtensionDoesNotShortenTheLease(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("extend", fake.After(100*ms, fake.OK), fake.OK)
		lease := fake.Lock(t, newMutex(t, nil, node))
		synctest.Sleep(10050 * ms)
		want.NoError(t, lease.Confirm(t.Context()))
		synctest.Sleep(time.Second)
		want.Equal(t, "deadline", validUntil(lease), 10050*ms+defaultValidity)
	})
}
