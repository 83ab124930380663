package transport_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/observe"
)

type addressedNode struct{ *fake.Node }

func (addressedNode) Addr() string { return "10.0.0.7:6379" }

func TestOutageIsReportedOnce(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		server := fake.NewNode()
		node := newNode(t, &core.Options{Observer: events.Observe}, addressedNode{server})

		server.On("work", fake.Loading, fake.Unreachable, fake.OK)
		for range 4 {
			_ = callErr(t, node)
			synctest.Sleep(time.Second)
		}

		want.Equal(t, "events", events.Summary(observe.NodeDown, observe.NodeUp), []string{"node down", "node up"})
		down, up := events.Of(observe.NodeDown)[0], events.Of(observe.NodeUp)[0]
		want.ErrorContains(t, down.Err, "LOADING")
		want.Equal(t, "address", down.Addr, "10.0.0.7:6379")
		want.Equal(t, "duration of the outage", up.Took, 2*time.Second)
	})
}

func TestErrorAboutOneCallIsNoOutage(t *testing.T) {
	for _, reply := range []string{"WRONGTYPE not a string", "TRYAGAIN migrating", "GUARDED for 5000 ms"} {
		fake.Subtest(t, reply, func(t *testing.T) {
			var events fake.Events
			server := fake.NewNode()
			server.On("work", fake.Error(reply))
			node := newNode(t, &core.Options{Observer: events.Observe}, server.Basic())

			want.ErrorContains(t, callErr(t, node), reply)
			want.Equal(t, "events", events.Summary(observe.NodeDown), nil)
		})
	}
}

func TestOldFailureIsNoOutageIfLaterCallsSucceed(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		server := fake.NewNode()
		server.On("work", fake.After(100*ms, fake.Unreachable), fake.After(10*ms, fake.OK))
		calls := sendMany(t, newNode(t, &core.Options{Observer: events.Observe}, server), "key", 2)

		want.ErrorContains(t, calls[0].wait().Err, "connection refused")
		want.Equal(t, "events", events.Summary(observe.NodeDown), nil)
	})
}

func TestRefusalOfAnOptionalScriptSaysNothingAboutTheNode(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		optional := newCall(t, "key")
		optional.Script = transport.NewOptionalScript("-- extra.lua: is not needed.")
		want.NoError(t, callErr(t, node))

		server.On("extra", fake.Error("NOPERM denied"), fake.Loading, fake.Error("NOPERM denied"))
		want.ErrorContains(t, start(node, optional).wait().Err, "NOPERM")
		want.NoError(t, node.LatestFailure())

		// A transient failure counts, and the next refusal does not end it.
		for range 2 {
			start(node, optional).wait()
			want.ErrorContains(t, node.LatestFailure(), "LOADING")
		}

		server.On("work", fake.Error("NOPERM denied"))
		call(t, node)
		want.ErrorContains(t, node.LatestFailure(), "NOPERM")
	})
}

func TestHungCallWithALateDeadlineIsReportedAfterTheTimeout(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		server := fake.NewNode()
		server.On("work", fake.Hang)
		c := newCall(t, "key")
		c.Deadline = time.Now().Add(time.Minute)
		p := start(newNode(t, &core.Options{Observer: events.Observe}, server), c)

		synctest.Sleep(2900 * ms)
		want.Equal(t, "events", events.Summary(observe.NodeDown), nil)
		synctest.Sleep(100 * ms)
		want.Equal(t, "events", events.Summary(observe.NodeDown), []string{"node down"})
		want.Equal(t, "the call has ended", p.isDone(), false)
	})
}
