package engine_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/redlock"
)

func TestLeaseEndsBeforeItsReleaseIsSent(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		lease := fake.Lock(t, newMutex(t, nil, node))
		contexts := []context.Context{lease.Context(), lease.Bind(t.Context())}
		node.On("release", func(c fake.Call) any {
			for _, ctx := range contexts {
				want.ErrorIs(t, context.Cause(ctx), core.ErrReleased)
			}
			return fake.OK(c)
		})

		want.NoError(t, lease.Release(t.Context()))
		want.NoError(t, lease.Release(t.Context()))
		synctest.Sleep(time.Minute)
		want.Equal(t, "releases", node.Count("release"), 1)
		want.Equal(t, "extensions", node.Count("extend"), 0)
		want.Equal(t, "deadline", validUntil(lease), 0)
		want.Equal(t, "Lost is closed", fake.IsClosed(lease.Lost()), false)
	})
}

func TestReleaseSaysWhetherTheTokenWasRead(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newMutex(t, nil, node)
		want.NoError(t, fake.Lock(t, m).Release(t.Context()))
		// The arguments after the ID are TokenRetention in milliseconds, and whether the token was read.
		want.Equal(t, "arguments", node.Last("release").Args[1:], []string{"5000", "0"})

		lease := fake.Lock(t, m)
		lease.Token()
		want.NoError(t, lease.Release(t.Context()))
		want.Equal(t, "arguments", node.Last("release").Args[1:], []string{"5000", "1"})
	})
}

func TestReleaseReportsAMissingLock(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("release", fake.Refuse)
		lease := fake.Lock(t, newMutex(t, &core.Options{Observer: events.Observe}, node))

		want.ErrorIs(t, lease.Release(t.Context()), core.ErrLost)
		want.Equal(t, "events", events.Summary(observe.Released, observe.Lost), []string{"lost: missing"})
	})
}

func TestLockThatExpiresDuringItsReleaseIsNoLoss(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("release", fake.After(100*ms, fake.Refuse))
		lease := fake.Lock(t, withTTL(newMutex(t, nil, node), time.Second))
		synctest.Sleep(950 * ms)

		want.NoError(t, lease.Release(t.Context()))
		want.Equal(t, "releases", node.Millis("release"), []int{950})
	})
}

// The first copy of the release may have removed the lock, so the refusal of its retransmission proves nothing.
func TestRepeatedReleaseIsNoLoss(t *testing.T) {
	for name, firstCopy := range map[string]fake.Handler{"disconnected": fake.Disconnect, "hung": fake.Hang} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			node.On("release", firstCopy, fake.Refuse)
			want.NoError(t, fake.Lock(t, newMutex(t, nil, node)).Release(t.Context()))
		})
	}
}

func TestFailedReleaseIsRetriedInTheBackground(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("release", fake.Loading, fake.Unreachable, fake.NoAuth, fake.OK)
		err := fake.Lock(t, newMutex(t, &core.Options{Observer: events.Observe}, node)).Release(t.Context())
		want.ErrorContains(t, err, "release not confirmed: node 0: LOADING")

		synctest.Sleep(time.Minute)
		want.Equal(t, "releases", node.Millis("release"), []int{0, 10, 30, 70})
		want.Equal(t, "events", events.Summary(observe.Released, observe.Abandoned), []string{"released"})
	})
}

// Nothing else releases such a lock, which the nodes may keep for long after the lease's deadline.
func TestFailedReleaseAfterTheDeadlineIsRetried(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("release", fake.Loading, fake.OK)
		lease := fake.Lock(t, newMutex(t, nil, node))
		node.StepWallClock(time.Minute)
		want.ErrorIs(t, lease.Release(t.Context()), core.ErrLost)

		synctest.Sleep(time.Second)
		want.Equal(t, "releases", node.Millis("release"), []int{0, 10})
	})
}

// The calls of the other leases fill all the batches that may be in flight, for longer than MaxNodeLag.
func TestBacklogDropsAReleaseButNoAutomaticExtension(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("extend", fake.After(40*time.Second, fake.OK))
		node.On("release", fake.After(40*time.Second, fake.OK))
		eng := fake.NewEngine(t, &core.Options{Expiry: time.Hour, Timeout: time.Minute, Observer: events.Observe}, node)
		for i := range tuning.MaxBatchesInFlight {
			other := fake.Lock(t, redlock.NewMutex(eng, strconv.Itoa(i)))
			time.AfterFunc(70*time.Minute, func() { want.NoError(t, other.Release(t.Context())) })
			synctest.Sleep(ms)
		}
		lease := fake.Lock(t, redlock.NewMutex(eng, "m"))

		synctest.Sleep(70 * time.Minute)
		want.Equal(t, "events", events.Summary(observe.ExtensionFailed), nil)
		want.ErrorContains(t, lease.Release(t.Context()), "never sent")
		synctest.Sleep(time.Second)
		want.Equal(t, "the release that was retried", node.Last("release").Keys[0], "m")
	})
}

func TestReleaseIsAbandonedWhenTheLockMustHaveExpired(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("release", fake.Loading)
		lease := fake.Lock(t, withTTL(newMutex(t, &core.Options{Observer: events.Observe}, node), time.Second))
		want.NoError(t, lease.Extend(t.Context(), time.Minute))
		_ = lease.Release(t.Context())

		synctest.Sleep(time.Hour)
		want.Equal(t, "last try", node.Last("release").At.Truncate(time.Second), time.Minute)
		want.Equal(t, "events", events.Summary(observe.Abandoned), []string{"abandoned"})
	})
}

func TestUnrecoverableReleaseIsAbandonedAtOnce(t *testing.T) {
	for tries, replies := range map[int][]fake.Handler{1: {fake.WrongType}, 2: {fake.Loading, fake.WrongType}} {
		fake.Run(t, func(t *testing.T) {
			var events fake.Events
			node := fake.NewNode()
			node.On("release", replies...)
			_ = fake.Lock(t, newMutex(t, &core.Options{Observer: events.Observe}, node)).Release(t.Context())

			synctest.Sleep(time.Minute)
			want.Equal(t, "tries", node.Count("release"), tries)
			want.Equal(t, "events", events.Summary(observe.Abandoned), []string{"abandoned"})
		})
	}
}

func TestReleaseWithAnEndedContextWaitsForAHealthyNode(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.After(200*ms, grant))
		node.On("release", fake.After(200*ms, fake.OK))
		want.NoError(t, fake.Lock(t, newMutex(t, nil, node)).Release(fake.Timeout(t, 0)))
	})
}

func TestReleaseDoesNotOverrunADeadlineThatSuitsAHealthyNode(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("release", fake.Hang)
		lease := fake.Lock(t, newMutex(t, nil, node))

		want.ErrorIs(t, lease.Release(fake.Timeout(t, 150*ms)), context.DeadlineExceeded)
		want.Equal(t, "time taken", fake.Now(), 150*ms)
	})
}

func TestReleaseOutlivesItsContext(t *testing.T) {
	for name, tt := range map[string]struct {
		reply   fake.Handler
		outcome error
	}{
		"confirmed":    {fake.OK, nil},
		"lock missing": {fake.Refuse, core.ErrLost},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			var events fake.Events
			node := fake.NewNode()
			node.On("release", fake.After(150*ms, tt.reply))
			lease := fake.Lock(t, newMutex(t, &core.Options{Observer: events.Observe}, node))

			want.ErrorIs(t, lease.Release(fake.Timeout(t, 0)), context.DeadlineExceeded)
			want.Equal(t, "time taken", fake.Now(), 100*ms)
			synctest.Sleep(time.Second)
			want.Equal(t, "releases", node.Count("release"), 1)
			want.ErrorIs(t, events.Of(observe.Released, observe.Lost)[0].Err, tt.outcome)
		})
	}
}

// The lock has a TTL of a minute, and the node takes a second to release it. A healthy node would get 100 ms.
func TestReleaseOfALostLeaseWaitsForASlowNodeOnlyBeforeTheDeadline(t *testing.T) {
	for name, tt := range map[string]struct {
		cause               error
		releasedAt, timeout time.Duration
		takes               time.Duration
	}{
		"revoked":                  {core.ErrRevoked, 30 * time.Second, time.Hour, time.Second},
		"overdue":                  {core.ErrOverdue, 30 * time.Second, time.Hour, time.Second},
		"overdue, context ended":   {core.ErrOverdue, 30 * time.Second, 0, 100 * ms},
		"overdue, deadline passed": {core.ErrOverdue, time.Minute, time.Hour, 100 * ms},
		"expired":                  {core.ErrExpired, time.Minute, time.Hour, 100 * ms},
		"expired, context ended":   {core.ErrExpired, time.Minute, 0, 100 * ms},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			node.On("release", fake.After(time.Second, fake.OK))
			lease := fake.Lock(t, withTTL(newMutex(t, nil, node), time.Minute))
			switch tt.cause {
			case core.ErrRevoked:
				node.On("check", fake.Revoked)
			case core.ErrOverdue:
				want.NoError(t, lease.HoldAtMost(time.Second))
			}

			synctest.Sleep(tt.releasedAt)
			want.ErrorIs(t, lease.Release(fake.Timeout(t, tt.timeout)), core.ErrLost, tt.cause)
			want.Equal(t, "time taken", fake.Now()-tt.releasedAt, tt.takes)
		})
	}
}

func TestFailedAttemptIsReleasedOnlyIfItMayHaveRun(t *testing.T) {
	for name, tt := range map[string]struct {
		replies  []fake.Handler
		releases []int // when they are sent, in milliseconds
	}{
		"refused":     {[]fake.Handler{fake.Refuse}, nil},
		"error reply": {[]fake.Handler{fake.Loading}, nil},
		"unreachable": {[]fake.Handler{fake.Unreachable}, nil},
		"closed":      {[]fake.Handler{fake.Reply(core.ErrClosed)}, nil},

		"proxy error":           {[]fake.Handler{fake.Error("ERR Connection timed out")}, []int{0}},
		"no reply":              {[]fake.Handler{fake.Hang}, []int{3000}},
		"lost copy and refusal": {[]fake.Handler{fake.Disconnect, fake.Refuse}, []int{0}},
		"earlier lost copy":     {[]fake.Handler{fake.Disconnect, fake.Unfinished, fake.Refuse}, []int{0}},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			node.On("acquire", tt.replies...)
			want.ErrorContains(t, tryLockErr(t, newMutex(t, nil, node)), "redlatch:")
			synctest.Sleep(time.Minute)
			want.Equal(t, "releases", node.Millis("release"), tt.releases)
			if tt.releases != nil { // a copy of the attempt may still arrive
				want.Equal(t, "minimum hold time and tombstone", node.Last("release").Args[3:], []string{"", "1"})
			}
		})
	}
}

func TestReleaseDoesNotOvertakeTheRestOfAnUnfinishedAcquire(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Unfinished, fake.After(50*ms, grant))
		_, err := newMutex(t, nil, node).TryLock(fake.Timeout(t, ms))
		want.ErrorIs(t, err, context.DeadlineExceeded)

		synctest.Sleep(time.Second)
		want.Equal(t, "releases", node.Millis("release"), []int{50})
	})
}

func TestTryLockFollowsTheReleaseOfACanceledAttempt(t *testing.T) {
	for name, acquire := range map[string]func(core.Locker, context.Context) (*core.Lease, error){
		"TryLock": core.Locker.TryLock,
		"Lock":    core.Locker.Lock,
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			node.On("acquire", fake.After(50*ms, grant))
			node.On("release", fake.After(20*ms, fake.OK))
			m := newMutex(t, nil, node.Basic())

			_, err := acquire(m, fake.Timeout(t, ms))
			want.ErrorIs(t, err, context.DeadlineExceeded)
			want.NoError(t, tryLockErr(t, m))
			want.Equal(t, "releases", node.Millis("release"), []int{50}) // it must not overtake the attempt
			want.Equal(t, "attempts", node.Millis("acquire"), []int{0, 70})
		})
	}
}

func TestTryLockFollowsTheLaterOfTwoReleases(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.After(20*ms, grant), fake.After(50*ms, grant), grant)
		m := newMutex(t, nil, node.Basic())
		fake.Go(fake.Timeout(t, ms), m.TryLock)
		fake.Go(fake.Timeout(t, 2*ms), m.TryLock)

		synctest.Sleep(30 * ms)
		want.NoError(t, tryLockErr(t, m))
		want.Equal(t, "releases", node.Millis("release"), []int{20, 50})
		want.Equal(t, "attempts", node.Millis("acquire"), []int{0, 0, 50})
	})
}

func TestOnlyAnExclusiveLockFollowsTheReleaseOnASlowNode(t *testing.T) {
	for name, test := range map[string]struct {
		lock     func(*engine.Engine) core.Locker
		attempts []int
	}{
		"mutex":  {func(e *engine.Engine) core.Locker { return redlock.NewMutex(e, "m") }, []int{0, 30}},
		"writer": {func(e *engine.Engine) core.Locker { return redlock.NewRWMutex(e, "m") }, []int{0, 30}},
		"reader": {func(e *engine.Engine) core.Locker { return redlock.NewRWMutex(e, "m").RLocker() }, []int{0, 10}},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			slow := fake.NewNode()
			slow.On("release", fake.After(20*ms, fake.OK))
			lock := test.lock(fake.NewEngine(t, nil, fake.NewNode(), fake.NewNode(), slow))
			lease := fake.Lock(t, lock)
			time.Sleep(10 * ms)
			want.NoError(t, lease.Release(t.Context()))

			fake.Lock(t, lock)
			want.Equal(t, "time until a majority has granted the lock again", fake.Now(), 10*ms)
			time.Sleep(50 * ms)
			want.Equal(t, "attempts on the slow node", slow.Millis("acquire"), test.attempts)
		})
	}
}

func TestTryLockThatGivesUpBehindAReleaseIsNeverSent(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("release", fake.After(150*ms, fake.OK))
		eng := fake.NewEngine(t, nil, node)
		m := redlock.NewMutex(eng, "m")
		_ = fake.Lock(t, m).Release(fake.Timeout(t, 0))

		_, err := m.TryLock(fake.Timeout(t, ms))
		want.ErrorIs(t, err, context.DeadlineExceeded)
		want.NoError(t, eng.Close())
		want.Equal(t, "time until nothing is pending", fake.Now(), 150*ms)
		want.Equal(t, "attempts", node.Count("acquire"), 1)
	})
}
