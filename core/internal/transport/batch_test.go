package transport_test

import (
	"context"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
)

func TestUnansweredBatchIsSentAgain(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Hang, fake.Hang, fake.OK)
		result := call(t, newNode(t, nil, server))

		want.NoError(t, result.Err)
		want.Equal(t, "sends", server.Millis("work"), []int{0, 1000, 2000})
		want.Equal(t, "SentAt", sentAt(result), 2*time.Second)
		want.Equal(t, "StrayCopy", result.StrayCopy, true)
		want.Equal(t, "refreshes", server.Refreshes(), 2)
		want.ErrorIs(t, server.Calls("work")[0].Context.Err(), context.Canceled)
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
			server := fake.NewNode()
			node := newNode(t, nil, server)
			for _, roundTrip := range tt.roundTrips {
				server.On("work", fake.After(roundTrip, fake.OK))
				want.NoError(t, callErr(t, node))
			}

			start := fake.Now()
			server.On("work", fake.Hang, fake.OK)
			want.NoError(t, callErr(t, node))
			want.Equal(t, "time to the retransmission", fake.Now()-start, tt.timeout)
		})
	}
}

func TestBatchIsNotSentAgainWhileEarlierOnesAreAnswered(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.After(900*ms, fake.OK), fake.After(1500*ms, fake.OK))
		want.NoError(t, sendMany(t, newNode(t, nil, server), "key", 2)[1].wait().Err)
		want.Equal(t, "sends", server.Millis("work"), []int{0, 0})
	})
}

func TestOvertakenBatchIsSentAgain(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Hang, fake.After(900*ms, fake.OK), fake.OK)
		want.NoError(t, sendMany(t, newNode(t, nil, server), "key", 2)[0].wait().Err)
		want.Equal(t, "sends", server.Millis("work"), []int{0, 0, 1000})
	})
}

func TestRetransmissionsInFlightAreBounded(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		server.On("work", fake.After(ms, fake.OK), fake.After(20*time.Second, fake.Unreachable))
		want.NoError(t, callErr(t, node))

		var isUrgent atomic.Bool
		c := newCall(t, "key")
		c.Deadline, c.IsUrgent = time.Now().Add(time.Minute), isUrgent.Load
		p := start(node, c)
		resends := func() int { return server.Count("work") - 2 }
		synctest.Sleep(5 * time.Second)
		want.Equal(t, "resends", resends(), tuning.MaxResendsInFlight)

		isUrgent.Store(true)
		synctest.Sleep(14 * time.Second)
		want.Equal(t, "resends of an urgent call", resends(), tuning.MaxUrgentResendsInFlight)

		server.On("work", fake.OK)
		want.NoError(t, p.wait().Err)
		want.Equal(t, "resends after one has returned", resends(), tuning.MaxUrgentResendsInFlight+1)
	})
}

func TestBrokenConnectionsAreRetriedAtOnce(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		server.On("work", fake.Disconnect, fake.Disconnect, fake.OK)
		want.NoError(t, callErr(t, node))
		want.Equal(t, "sends", server.Millis("work"), []int{0, 0, 0})

		server.On("work", fake.Disconnect)
		want.ErrorIs(t, callErr(t, node), io.EOF)
		want.Equal(t, "sends", server.Count("work"), 3+tuning.MaxBrokenConnections)
	})
}

func TestServerThatBreaksEveryConnectionIsTriedSparingly(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		server.On("work", fake.Disconnect)
		for range tuning.MaxBrokenInARow / tuning.MaxBrokenConnections {
			want.ErrorIs(t, callErr(t, node), io.EOF)
		}
		want.Equal(t, "sends", server.Count("work"), tuning.MaxBrokenInARow)

		// One batch is sent, once, and the calls behind it fail with it.
		for i, p := range sendMany(t, node, "key", 3*tuning.SmallBatchSize) {
			want.ErrorIs(t, p.wait().Err, io.EOF)
			want.Equal(t, "MayHaveRun", p.wait().MayHaveRun, i < tuning.SmallBatchSize)
		}
		want.Equal(t, "sends", server.Count("work"), tuning.MaxBrokenInARow+tuning.SmallBatchSize)
		want.Equal(t, "time taken", fake.Now(), tuning.ReconnectInterval)

		server.On("work", fake.OK, fake.Disconnect, fake.OK)
		want.NoError(t, callErr(t, node))
		want.NoError(t, callErr(t, node))
		want.Equal(t, "time after the recovery", fake.Now(), 2*tuning.ReconnectInterval)
	})
}

// The next call may be for a healthy shard.
func TestBrokenConnectionsDoNotDelaySingleCalls(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Disconnect)
		for _, p := range sendMany(t, newNode(t, nil, server.Basic()), "key", tuning.MaxBrokenInARow) {
			want.ErrorIs(t, p.wait().Err, io.EOF)
		}
		want.Equal(t, "time taken", fake.Now(), 0)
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
		server := &socketDeadlines{}
		node := newNode(t, &core.Options{Timeout: 500 * ms}, server)
		for range 20 { // the two timers fire in random order
			want.ErrorIs(t, callErr(t, node), core.ErrNoReply)
		}
		want.Equal(t, "calls after their deadline", server.lateCalls.Load(), 0)
	})
}

func TestRefusedConnectionFailsAtOnce(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Unreachable)
		want.ErrorContains(t, callErr(t, newNode(t, nil, server)), "connection refused")
		want.Equal(t, "sends", server.Millis("work"), []int{0})
		want.Equal(t, "refreshes", server.Refreshes(), 1)
	})
}

func TestExhaustedPoolIsRetriedUntilTheTimeout(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Reply(core.ErrPoolExhausted))
		result := call(t, newNode(t, nil, server))

		want.ErrorIs(t, result.Err, core.ErrNoReply, core.ErrPoolExhausted)
		want.Equal(t, "sends", server.Millis("work"), []int{0, 1000, 2000})
		want.Equal(t, "MayHaveRun", result.MayHaveRun, false)
	})
}

func TestCallTimesOut(t *testing.T) {
	for name, reply := range map[string]fake.Handler{
		"client honors the context":  fake.Hang,
		"client ignores the context": fake.After(time.Hour, fake.OK),
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			server := fake.NewNode()
			server.On("work", reply)
			err := callErr(t, newNode(t, &core.Options{Timeout: 500 * ms}, server))

			want.ErrorIs(t, err, core.ErrNoReply)
			want.ErrorIsNot(t, err, context.DeadlineExceeded, context.Canceled)
			want.Equal(t, "time taken", fake.Now(), 500*ms)
		})
	}
}

func TestQueuedCallsFailWithASilentServer(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		occupyAllSlots(t, node, server, fake.Hang)

		want.ErrorIs(t, send(t, node, "queued").wait().Err, core.ErrNoReply)
		want.Equal(t, "time taken", fake.Now(), 3*time.Second)
	})
}

func TestQueuedCallsSurviveAQuickFailure(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		occupyAllSlots(t, node, server, fake.After(ms, fake.Unreachable))

		server.On("work", fake.OK)
		want.NoError(t, send(t, node, "queued").wait().Err)
	})
}

func TestTimeoutDoesNotHideARefusedConnection(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		timesOut := fake.After(300*ms, fake.Reply(context.DeadlineExceeded))
		server.On("work", fake.After(1100*ms, fake.Unreachable), timesOut)

		want.ErrorContains(t, callErr(t, newNode(t, nil, server)), "refused")
		want.Equal(t, "copies", server.Millis("work"), []int{0, 1000})
	})
}

// go-redis closes its connections when Sentinel names a new primary.
func TestConnectionThatTheClientHasClosedIsReplacedAtOnce(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Reply(net.ErrClosed), fake.OK)
		want.NoError(t, callErr(t, newNode(t, nil, server)))
		want.Equal(t, "the time taken", fake.Now(), 0)
	})
}
