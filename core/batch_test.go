//go:build go1.25

package core_test

import (
	"context"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/fake"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/internal/want"
	"github.com/redlatch/redlatch/redlock"
)

func TestUnansweredBatchIsSentAgain(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Hang, fake.Hang, grant)
		lease := fake.Lock(t, newMutex(t, nil, node))

		want.Equal(t, "sends", node.Millis("acquire"), []int{0, 1000, 2000})
		want.Equal(t, "deadline", validUntil(lease), 2*time.Second+defaultValidity)
		want.Equal(t, "refreshes", node.Refreshes(), 2)
		want.ErrorIs(t, node.Calls("acquire")[0].Context.Err(), context.Canceled)
	})
}

func TestLateReplyCountsFromItsOwnSend(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.After(1500*ms, grant), fake.Disconnect, fake.Unreachable)
		lease := fake.Lock(t, newMutex(t, nil, node))

		want.Equal(t, "sends", node.Millis("acquire"), []int{0, 1000, 1000})
		want.Equal(t, "deadline", validUntil(lease), defaultValidity)
	})
}

func TestRetransmissionTimeoutFollowsTheRoundTrip(t *testing.T) {
	for name, tt := range map[string]struct {
		roundTrips []time.Duration
		timeout    time.Duration
	}{
		"minimum":            {[]time.Duration{ms}, 200 * ms},
		"first sample":       {[]time.Duration{100 * ms}, 300 * ms},           // 100 + 4*50
		"smoothed":           {[]time.Duration{100 * ms, 180 * ms}, 340 * ms}, // 110 + 4*57.5
		"a third of Timeout": {[]time.Duration{900 * ms}, time.Second},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			m := newMutex(t, nil, node)
			for _, roundTrip := range tt.roundTrips {
				node.On("acquire", fake.After(roundTrip, grant))
				fake.Lock(t, m)
			}

			start := fake.Now()
			node.On("acquire", fake.Hang, grant)
			fake.Lock(t, m)
			want.Equal(t, "time to the retransmission", fake.Now()-start, tt.timeout)
		})
	}
}

func TestBatchIsNotSentAgainWhileEarlierOnesAreAnswered(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.After(900*ms, grant), fake.After(1500*ms, grant))
		tryLockMany(t, fake.NewClient(t, nil, node), "m", 2)[1].Lease(t)
		want.Equal(t, "sends", node.Millis("acquire"), []int{0, 0})
	})
}

func TestOvertakenBatchIsSentAgain(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Hang, fake.After(900*ms, grant), grant)
		tryLockMany(t, fake.NewClient(t, nil, node), "m", 2)[0].Lease(t)
		want.Equal(t, "sends", node.Millis("acquire"), []int{0, 0, 1000})
	})
}

func TestRetransmissionsInFlightAreBounded(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.After(ms, grant))
		fake.Lock(t, newMutex(t, nil, node))

		node.On("extend", fake.After(15*time.Second, fake.Unreachable))
		fake.Sleep(24 * time.Second)
		want.Equal(t, "copies", node.Count("extend"), 1+tuning.MaxResendsInFlight)

		node.On("extend", fake.OK)
		fake.Sleep(2 * time.Second)
		want.Equal(t, "copies after some have returned", node.Count("extend"), 2+tuning.MaxResendsInFlight)
	})
}

func TestBrokenConnectionsAreRetriedAtOnce(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		m := newMutex(t, nil, node)
		node.On("acquire", fake.Disconnect, fake.Disconnect, grant)
		fake.Lock(t, m)
		want.Equal(t, "sends", node.Millis("acquire"), []int{0, 0, 0})

		node.On("acquire", fake.Disconnect)
		want.ErrorIs(t, tryLockErr(t, m), io.EOF)
		want.Equal(t, "sends", node.Count("acquire"), 3+tuning.MaxBrokenConnections)
	})
}

// A socketDeadlines client gives up at the context's deadline, but by its own timer, as redigo does.
type socketDeadlines struct {
	core.Scripter
	lateCalls atomic.Int32
}

func (s *socketDeadlines) EvalSha(ctx context.Context, _ string, _, _ []string) (any, error) {
	deadline, _ := ctx.Deadline()
	if !time.Now().Before(deadline) {
		s.lateCalls.Add(1)
	}
	time.Sleep(time.Until(deadline))
	return nil, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}
}

// Such a call would time out at once, and cost the application one of its idle connections.
func TestBatchIsNotSentAgainAtItsDeadline(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := &socketDeadlines{}
		m := newMutex(t, &core.Options{Expiry: time.Second}, node)
		for range 20 { // the two timers fire in random order
			_, err := m.TryLock(context.Background())
			want.ErrorIs(t, err, core.ErrTimeout)
		}
		want.Equal(t, "calls after their deadline", node.lateCalls.Load(), 0)
	})
}

func TestRefusedConnectionFailsAtOnce(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Unreachable)
		want.ErrorContains(t, tryLockErr(t, newMutex(t, nil, node)), "connection refused")
		want.Equal(t, "sends", node.Millis("acquire"), []int{0})
		want.Equal(t, "refreshes", node.Refreshes(), 1)
	})
}

func TestExhaustedPoolIsRetriedUntilTheTimeout(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Reply(core.ErrPoolExhausted))
		want.ErrorIs(t, tryLockErr(t, newMutex(t, nil, node)), core.ErrTimeout, core.ErrPoolExhausted)
		want.Equal(t, "sends", node.Millis("acquire"), []int{0, 1000, 2000})

		fake.Sleep(time.Minute)
		want.Equal(t, "releases of a call that was never sent", node.Count("release"), 0)
	})
}

func TestCallTimesOut(t *testing.T) {
	for name, reply := range map[string]fake.Handler{
		"client honors the context":  fake.Hang,
		"client ignores the context": fake.After(time.Hour, grant),
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node := fake.NewNode()
			node.On("acquire", reply)
			err := tryLockErr(t, newMutex(t, &core.Options{Timeout: 500 * ms}, node))

			want.ErrorIs(t, err, core.ErrTimeout)
			want.ErrorIsNot(t, err, context.DeadlineExceeded, context.Canceled)
			want.Equal(t, "time taken", fake.Now(), 500*ms)
		})
	}
}

func TestQueuedCallsFailWithASilentServer(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		client := fake.NewClient(t, nil, node)
		occupyAllSlots(t, client, node, fake.Hang)

		want.ErrorIs(t, tryLockErr(t, redlock.NewMutex(client, "queued")), core.ErrTimeout)
		want.Equal(t, "time taken", fake.Now(), 3*time.Second)
	})
}

func TestQueuedCallsSurviveAQuickFailure(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		client := fake.NewClient(t, nil, node)
		occupyAllSlots(t, client, node, fake.After(ms, fake.Unreachable))

		node.On("acquire", grant)
		want.NoError(t, tryLockErr(t, redlock.NewMutex(client, "queued")))
	})
}

func TestTimeoutDoesNotHideARefusedConnection(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		timesOut := fake.After(300*ms, fake.Reply(context.DeadlineExceeded))
		node.On("acquire", fake.After(1100*ms, fake.Unreachable), timesOut)

		want.ErrorContains(t, tryLockErr(t, newMutex(t, nil, node)), "refused")
		want.Equal(t, "copies", node.Millis("acquire"), []int{0, 1000})
	})
}
