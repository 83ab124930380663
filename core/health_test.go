//go:build go1.25

package core_test

import (
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/fake"
	"github.com/redlatch/redlatch/internal/want"
	"github.com/redlatch/redlatch/observe"
)

func TestOutageIsReportedOnce(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		m := newMutex(t, &core.Options{Observer: events.Observe}, addressedNode{node})

		node.On("acquire", fake.Loading, fake.Unreachable, grant)
		for range 4 {
			_ = tryLockErr(t, m)
			fake.Sleep(time.Second)
		}

		want.Equal(t, "events", events.Summary(observe.NodeDown, observe.NodeUp), []string{"node down", "node up"})
		down, up := events.Of(observe.NodeDown)[0], events.Of(observe.NodeUp)[0]
		want.ErrorContains(t, down.Err, "LOADING")
		want.Equal(t, "address", down.Addr, "10.0.0.7:6379")
		want.Equal(t, "duration of the outage", up.Took, 2*time.Second)
	})
}

func TestErrorAboutOneLockIsNoOutage(t *testing.T) {
	for _, reply := range []string{"WRONGTYPE not a string", "TRYAGAIN migrating", "GUARDED for 5000 ms"} {
		fake.Subtest(t, reply, func(t *testing.T) {
			var events fake.Events
			node := fake.NewNode()
			node.On("acquire", fake.Error(reply))
			m := newMutex(t, &core.Options{Observer: events.Observe}, node.Basic())

			want.ErrorContains(t, tryLockErr(t, m), reply)
			want.Equal(t, "events", events.Summary(observe.NodeDown), nil)
		})
	}
}

func TestOldFailureIsNoOutageIfLaterCallsSucceed(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("acquire", fake.After(100*ms, fake.Unreachable), fake.After(10*ms, grant))
		calls := tryLockMany(t, fake.NewClient(t, &core.Options{Observer: events.Observe}, node), "m", 2)

		want.ErrorContains(t, calls[0].Err(), "connection refused")
		want.Equal(t, "events", events.Summary(observe.NodeDown), nil)
	})
}

func TestHungExtensionIsReportedAfterTheTimeout(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var events fake.Events
		node := fake.NewNode()
		node.On("extend", fake.Hang)
		fake.Lock(t, newMutex(t, &core.Options{Observer: events.Observe}, node))

		fake.Sleep(12900 * ms)
		want.Equal(t, "events", events.Summary(observe.NodeDown), nil)
		fake.Sleep(100 * ms)
		want.Equal(t, "events", events.Summary(observe.NodeDown), []string{"node down"})
	})
}
