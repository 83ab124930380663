//go:build go1.25

package core_test

import (
	"context"
	"testing"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/fake"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/internal/want"
	"github.com/redlatch/redlatch/redlock"
)

// runScript runs a script that the nodes know as "custom".
func runScript(ctx context.Context, t *testing.T, req core.RunRequest, nodes ...*fake.Node) ([]core.Result, error) {
	r := resourceOf(newMutex(t, nil, nodes...))
	req.Script = r.Spec().Kind.Script("-- custom.lua: a script for tests.")
	return r.Run(ctx, req)
}

func TestRunReturnsResultsByNode(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(3)
		nodes[0].On("custom", fake.After(50*ms, fake.Reply([]any{1, []any{[]byte("a")}})))
		nodes[1].On("custom", fake.Disconnect, fake.Reply("b"))
		req := core.RunRequest{Args: append(make([]string, 0, 10), "all"), NodeArgs: []string{"x", "y", "z"}}
		results, err := runScript(t.Context(), t, req, nodes...)

		want.NoError(t, err)
		want.Equal(t, "results", results, []core.Result{
			{Value: []any{int64(1), []any{"a"}}}, {Value: "b", Repeated: true}, {Value: int64(1)},
		})
		for i, node := range nodes {
			want.Equal(t, "arguments", node.Last("custom").Args, []string{"all", req.NodeArgs[i]})
		}
	})
}

func TestRunWaitsOnlyBrieflyForAMinority(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(3)
		nodes[2].On("custom", fake.Hang)
		results, err := runScript(t.Context(), t, core.RunRequest{}, nodes...)

		want.NoError(t, err)
		want.ErrorIs(t, results[2].Err, core.ErrTimeout)
		want.Equal(t, "time taken", fake.Now(), tuning.SchedulingGrace)
	})
}

func TestCloseWaitsForTheNodesThatRunLeftBehind(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(3)
		nodes[2].On("custom", fake.After(150*ms, fake.OK))
		client := fake.NewClient(t, nil, nodes...)
		r := resourceOf(redlock.NewMutex(client, "m"))
		_, err := r.Run(t.Context(), core.RunRequest{Script: r.Spec().Kind.Script("-- custom.lua: a script for tests.")})
		want.NoError(t, err)
		want.Equal(t, "time when Run returned", fake.Now(), tuning.SchedulingGrace)

		want.NoError(t, client.Close())
		want.Equal(t, "time when Close returned", fake.Now(), 150*ms)
	})
}

func TestRunNeedsAMajority(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(3)
		nodes[1].On("custom", fake.Loading)
		nodes[2].On("custom", fake.Hang)
		_, err := runScript(t.Context(), t, core.RunRequest{}, nodes...)
		want.ErrorContains(t, err, "node 1: LOADING Redis is loading the dataset in memory; node 2: no reply within 3s")

		_, err = runScript(fake.Timeout(t, ms), t, core.RunRequest{}, nodes...)
		want.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestRunWaitsForReplicasOnRequest(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		r := resourceOf(newMutex(t, &core.Options{MinReplicas: 1}, fake.NewNode()))
		script := r.Spec().Kind.Script("-- custom.lua: a script for tests.")
		_, err := r.Run(t.Context(), core.RunRequest{Script: script, Replicate: true})
		want.ErrorContains(t, err, "NOREPLICAS")
	})
}
