package transport_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
)

// Timers are never late in virtual time. These tests step the wall clock instead, which makes them seem so.

// pauseAfter makes the process seem to pause for 4 s, once d has passed.
func pauseAfter(d time.Duration, server *fake.Node) {
	time.AfterFunc(d, func() { server.StepWallClock(4 * time.Second) })
}

func TestPauseDoesNotCountTowardTheTimeout(t *testing.T) {
	for name, firstCopy := range map[string]fake.Handler{
		"client honors the context":  fake.Hang,
		"client ignores the context": fake.After(time.Hour, fake.OK),
		"client gives up by itself":  fake.After(100*ms, fake.Error("pool timeout")),
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			var events fake.Events
			server := fake.NewNode()
			server.On("work", firstCopy, fake.After(ms, fake.OK))
			pauseAfter(ms, server)

			result := call(t, newNode(t, &core.Options{Timeout: 150 * ms, Observer: events.Observe}, server))
			want.NoError(t, result.Err)
			want.Equal(t, "StrayCopy", result.StrayCopy, true)
			want.Equal(t, "events", events.Summary(observe.NodeDown), nil)
		})
	}
}

func TestPauseDoesNotCountTowardTheRoundTrip(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		group := newGroup(t, nil, server)
		node := group.Nodes()[0]
		server.On("work", fake.After(100*ms, fake.OK))
		pauseAfter(ms, server)

		want.Equal(t, "pause", group.PausedSince(call(t, node).SentAt), 4100*ms)
		want.Equal(t, "round trip", node.RoundTrip(), 0)

		want.Equal(t, "pause during the next call", group.PausedSince(call(t, node).SentAt), 0)
		want.Equal(t, "round trip", node.RoundTrip(), 100*ms)
	})
}

func TestPauseDoesNotCountTowardMaxNodeLag(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, &core.Options{Timeout: time.Hour}, server)
		occupyAllSlots(t, node, server, fake.After(tuning.MaxNodeLag, fake.OK))
		time.AfterFunc(ms, func() { server.StepWallClock(time.Hour) })
		want.NoError(t, callErr(t, node))

		synctest.Sleep(time.Minute)
		occupyAllSlots(t, node, server, fake.After(tuning.MaxNodeLag, fake.OK))
		want.ErrorContains(t, callErr(t, node), "never sent") // it was queued after the pause
	})
}

func TestCallTimesOutInAProcessThatKeepsPausing(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Hang)
		for i := range 20 {
			pauseAfter(time.Duration(i)*time.Second+ms, server)
		}

		node := newNode(t, nil, server)
		p := send(t, node, "key")
		synctest.Sleep(5500 * ms)
		want.NoError(t, node.LatestFailure())
		want.Equal(t, "time of the last retransmission", server.Last("work").At, 5*time.Second)

		want.ErrorIs(t, p.wait().Err, core.ErrNoReply)
		want.Equal(t, "time taken", fake.Now(), 6*time.Second)
	})
}

func TestPausesAddAtMostOneTimeoutToACallWithItsOwnDeadline(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Hang)
		for i := range 10 {
			pauseAfter(time.Duration(i)*time.Second+ms, server)
		}

		c := newCall(t, "key")
		c.Deadline = time.Now().Add(10 * time.Second)
		want.ErrorIs(t, start(newNode(t, nil, server), c).wait().Err, core.ErrNoReply)
		want.Equal(t, "time taken", fake.Now(), 13*time.Second)
	})
}

func TestRetryAfterAPauseKeepsItsDeadlineAndIsRetransmitted(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.After(100*ms, fake.Error("pool timeout")), fake.Hang, fake.OK)
		pauseAfter(ms, server)
		want.NoError(t, callErr(t, newNode(t, nil, server)))
		want.Equal(t, "sends", server.Millis("work"), []int{0, 100, 1100})
	})
}

func TestLateReplyToACompletedBatchIsNoPause(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.After(time.Minute, fake.OK), fake.OK)
		group := newGroup(t, nil, server)
		result := call(t, group.Nodes()[0])
		want.Equal(t, "StrayCopy", result.StrayCopy, true)

		synctest.Sleep(time.Minute)
		want.Equal(t, "pause", group.PausedSince(result.SentAt), 0)
	})
}

func TestUnansweredCheckIsForgottenEvenAfterAPause(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Hang)
		node := newNode(t, nil, server)
		pauseAfter(ms, server)

		want.ErrorIs(t, node.SendAndWait(transport.CheckLane, newCall(t, "key")).Err, core.ErrNoReply)
		want.Equal(t, "sends", server.Count("work"), 1+tuning.MaxCheckResendsInFlight)
		want.Equal(t, "time for which the node has owed a response", node.UnresponsiveFor(), 0)
	})
}
