package transport_test

import (
	"context"
	"slices"
	"strconv"
	"testing"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
)

func TestOnlyUncachedScriptsAreSentAgain(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		occupyAllSlots(t, node, server, fake.After(10*ms, fake.OK))

		noScript := fake.Reply(core.ErrNoScript)
		server.On("work", noScript, fake.Reply("1"), noScript, fake.Reply("0"), fake.Reply("2"))
		for i, p := range sendMany(t, node, "key", 3) {
			want.Equal[any](t, "reply", p.wait().Value, strconv.Itoa(i))
		}
		want.Equal(t, "size of the second batch", server.Last("work").BatchSize, 2)
	})
}

func TestPipelineHasEachSourceOnce(t *testing.T) {
	noScript := fake.Reply(core.ErrNoScript)
	for name, tt := range map[string]struct {
		secondTrip []fake.Handler
		sources    int
	}{
		"a server":                        {[]fake.Handler{fake.OK}, 1},
		"a proxy that reorders the calls": {[]fake.Handler{fake.OK, noScript, noScript, fake.OK}, 3},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			server := fake.NewNode()
			node := newNode(t, nil, server)
			occupyAllSlots(t, node, server, fake.After(10*ms, fake.OK))
			earlier := server.Count("work")

			server.On("work", append([]fake.Handler{noScript, noScript, noScript}, tt.secondTrip...)...)
			for _, p := range sendMany(t, node, "key", 3) {
				want.NoError(t, p.wait().Err)
			}
			withSource := slices.DeleteFunc(server.Calls("work")[earlier:], func(c fake.Call) bool { return !c.HasSource })
			want.Equal(t, "sources", len(withSource), tt.sources)
		})
	}
}

// The second trip, for the uncached script, never leaves the client. The other call has run all the same.
func TestCallThatRanBeforeAFailedSecondTripIsNotForgotten(t *testing.T) {
	for name, secondTrip := range map[string]fake.Handler{
		"refused": fake.Unreachable, "no free connection": fake.Reply(core.ErrPoolExhausted),
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			server := fake.NewNode()
			node := newNode(t, nil, server)
			occupyAllSlots(t, node, server, fake.After(10*ms, fake.OK))

			server.On("work", fake.OK, fake.Reply(core.ErrNoScript), secondTrip, fake.OK)
			result := sendMany(t, node, "key", 2)[0].wait()
			want.Equal(t, "MayHaveRun", result.MayHaveRun, true)
			want.Equal(t, "StrayCopy", result.StrayCopy, true)
		})
	}
}

func TestAdapterPanicFailsOnlyItsCall(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", func(fake.Call) any { panic("boom") }, fake.OK)
		node := newNode(t, nil, server)

		want.ErrorContains(t, callErr(t, node), "the Redis client panicked: boom")
		want.NoError(t, callErr(t, node))
	})
}

type panickingHints struct{ *fake.Node }

func (panickingHints) Route(string) (string, bool) { panic("Route") }
func (panickingHints) Addr() string                { panic("Addr") }
func (panickingHints) Refresh()                    { panic("Refresh") }

func TestPanicsInHintsAreIgnored(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.On("work", fake.Unreachable, fake.OK)
		node := newNode(t, nil, panickingHints{server})

		want.ErrorContains(t, node.Wrap(callErr(t, node)), "node 0: dial tcp")
		want.NoError(t, callErr(t, node))
	})
}

type droppingPipeliner struct{ *fake.Node }

func (droppingPipeliner) Pipeline(context.Context, []core.Call) ([]any, error) { return nil, nil }

func TestMissingRepliesAreAnError(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		err := callErr(t, newNode(t, nil, droppingPipeliner{fake.NewNode()}))
		want.ErrorContains(t, err, "the adapter returned 0 replies for 1 calls")
	})
}

// A write shares its batch with a read, which comes first. If the read's script is not cached, it is sent again alone,
// and needs no WAIT then.
func TestMissingReplicasFailOnlyTheCallsThatNeedThem(t *testing.T) {
	for name, firstReply := range map[string]fake.Handler{"cached": fake.OK, "uncached": fake.Reply(core.ErrNoScript)} {
		fake.Subtest(t, name, func(t *testing.T) {
			server := fake.NewNode()
			node := newNode(t, &core.Options{MinReplicas: 1}, server)
			server.On("work", fake.After(10*ms, fake.OK))
			sendMany(t, node, "slow", tuning.MaxReplicatedBatchesInFlight) // the next calls queue behind these

			server.On("work", firstReply, fake.OK)
			c := newCall(t, "other")
			c.Replicate = false
			read, write := start(node, c), send(t, node, "key")
			want.ErrorContains(t, write.wait().ReplicationErr, "NOREPLICAS")
			want.NoError(t, read.wait().ReplicationErr)
			want.Equal(t, "batch size", server.Calls("work")[tuning.MaxReplicatedBatchesInFlight].BatchSize, 2)
		})
	}
}

func TestWaitingForReplicasDoesNotCauseRetransmissions(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		server.SetReplicas(1)
		server.On("work", fake.After(ms, fake.OK), fake.After(750*ms, fake.OK))
		node := newNode(t, &core.Options{MinReplicas: 1}, server)
		want.NoError(t, callErr(t, node))
		want.NoError(t, callErr(t, node))
		want.Equal(t, "sends", server.Count("work"), 2)
	})
}
