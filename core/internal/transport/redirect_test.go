package transport_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// newReplica returns a server that refuses workScript, and replies to probes as onProbe does.
func newReplica(onProbe fake.Handler) *fake.Node {
	server := fake.NewNode()
	server.On("work", fake.ReadOnly)
	server.On("redirect", onProbe)
	return server
}

func TestOnlyAReplicasRefusalIsFollowedByAProbe(t *testing.T) {
	const redis6 = "ERR Error running script (call to f_1): @user_script:1: @user_script: 1: -READONLY You can't write"
	for name, tt := range map[string]struct {
		reply  fake.Handler
		probes int
	}{
		"READONLY":      {fake.ReadOnly, 1},
		"Valkey 9.1":    {fake.Error("ERR Attempted to access a non local key in a cluster node"), 1},
		"Redis 6":       {fake.Error(redis6), 0},
		"success":       {fake.OK, 0},
		"another error": {fake.Loading, 0},
		"no reply":      {fake.Hang, 0},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			server := fake.NewNode()
			server.On("work", tt.reply)
			for i, adapter := range []core.Scripter{server, server.Basic()} {
				call(t, newNode(t, nil, adapter))
				want.Equal(t, "probes so far", server.Count("redirect"), (i+1)*tt.probes)
			}
		})
	}
}

func TestRefusedMarkIsFollowedByAProbe(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := newReplica(fake.After(50*ms, fake.OK))
		server.On("mark", fake.Loading, fake.ReadOnly)
		node := newGroup(t, nil, server, fake.NewNode()).Nodes()[0]
		want.ErrorContains(t, callErr(t, node), "LOADING")
		want.Equal(t, "probes after another error", server.Count("redirect"), 0)

		want.ErrorContains(t, callErr(t, node), "READONLY")
		want.Equal(t, "time taken", fake.Now(), 50*ms)
		want.Equal(t, "keys of the probe", server.Last("redirect").Keys, server.Last("mark").Keys)
	})
}

func TestRefusedMarkWaitsForTheProbeOnlyUntilItsDeadline(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := newReplica(fake.Hang)
		server.On("mark", fake.ReadOnly)
		node := newGroup(t, nil, server, fake.NewNode()).Nodes()[0]
		want.ErrorContains(t, node.VerifyMark(fake.Timeout(t, 100*ms)), "READONLY")
		want.Equal(t, "time taken", fake.Now(), 100*ms)
	})
}

// Without this line, or with a flag on it, a server need not treat the probe as a write.
func TestProbeDeclaresThatItWrites(t *testing.T) {
	firstLine, _, _ := strings.Cut(transport.RedirectLua, "\n")
	want.Equal(t, "first line", firstLine, "#!lua")
}

func TestEachNodeGetsOneProbeASecond(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		servers := []*fake.Node{newReplica(fake.ReadOnly), newReplica(fake.Hang)}
		group := newGroup(t, nil, servers...)
		for range 25 {
			for _, node := range group.Nodes() {
				send(t, node, "key")
			}
			synctest.Sleep(100 * ms)
		}

		for _, server := range servers {
			want.Equal(t, "probes", server.Millis("redirect"), []int{0, 1000, 2000})
		}
		synctest.Sleep(500 * ms)
		want.ErrorIs(t, servers[1].Calls("redirect")[0].Context.Err(), context.DeadlineExceeded)
	})
}

func TestRefusedCallsWaitBrieflyForTheProbe(t *testing.T) {
	for name, tt := range map[string]struct {
		onProbe         fake.Handler
		timeout, doneAt time.Duration
	}{
		"it returns":               {fake.After(50*ms, fake.OK), time.Minute, 50 * ms},
		"it panics":                {fake.After(50*ms, func(fake.Call) any { panic("bug") }), time.Minute, 50 * ms},
		"it hangs":                 {fake.Hang, time.Minute, 500 * ms},
		"it outlasts the deadline": {fake.Hang, 100 * ms, 100 * ms},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			node, c := newNode(t, nil, newReplica(tt.onProbe)), newCall(t, "key")
			c.Deadline = time.Now().Add(tt.timeout)
			first := start(node, c)
			synctest.Sleep(20 * ms)
			second := start(node, c)

			want.Equal(t, "a call is done early", first.isDone() || second.isDone(), false)
			for _, p := range []*pending{first, second} {
				want.ErrorContains(t, p.wait().Err, "READONLY")
				want.Equal(t, "MayHaveRun", p.wait().MayHaveRun, false)
				want.Equal(t, "time taken", fake.Now(), tt.doneAt)
			}
		})
	}
}

func TestRefusedCallDoesNotDelayTheRestOfItsBatch(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := newReplica(fake.Hang)
		node := newNode(t, nil, server)
		occupyAllSlots(t, node, server, fake.After(10*ms, fake.OK))
		server.On("work", fake.OK, fake.ReadOnly, fake.OK, fake.ReadOnly)
		calls := sendMany(t, node, "key", 4)

		want.NoError(t, calls[2].wait().Err)
		want.Equal(t, "time taken", fake.Now(), 10*ms)
		want.Equal(t, "size of the batch", server.Last("work").BatchSize, 4)
		want.ErrorContains(t, calls[1].wait().Err, "READONLY")
		want.ErrorContains(t, calls[3].wait().Err, "READONLY")
		want.Equal(t, "keys of the probe", server.Last("redirect").Keys, []string{"key1"})
	})
}

// A contextIgnorer sends scripts even if their context has ended.
type contextIgnorer struct{ *fake.Node }

func (c contextIgnorer) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	return c.Node.Eval(context.WithoutCancel(ctx), source, keys, args)
}

func TestNoProbeIsSentOnceTheyAreStopped(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := newReplica(fake.OK)
		group := newGroup(t, nil, contextIgnorer{server})
		group.StopBackgroundCalls(t.Context())

		want.ErrorContains(t, callErr(t, group.Nodes()[0]), "READONLY")
		want.Equal(t, "time taken", fake.Now(), 0)
		want.Equal(t, "probes", server.Count("redirect"), 0)
	})
}
