package engine_test

import (
	"context"
	"testing"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/redlock"
)

// runScript runs a script that the nodes know as "custom".
func runScript(ctx context.Context, t *testing.T, req engine.RunRequest, nodes ...*fake.Node) ([]engine.Result, error) {
	r := resourceOf(newMutex(t, nil, nodes...))
	req.Script = r.Spec().Kind.Script("-- custom.lua: a script for tests.")
	return r.Run(ctx, req)
}

func TestRunReturnsResultsByNode(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(3)
		nodes[0].On("custom", fake.After(50*ms, fake.Reply([]any{1, []any{[]byte("a")}})))
		nodes[1].On("custom", fake.Disconnect, fake.Reply("b"))
		req := engine.RunRequest{Args: append(make([]string, 0, 10), "all"), NodeArgs: []string{"x", "y", "z"}}
		results, err := runScript(t.Context(), t, req, nodes...)

		want.NoError(t, err)
		want.Equal(t, "results", results, []engine.Result{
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
		results, err := runScript(t.Context(), t, engine.RunRequest{}, nodes...)

		want.NoError(t, err)
		want.ErrorIs(t, results[2].Err, core.ErrNoReply)
		want.Equal(t, "time taken", fake.Now(), tuning.SchedulingAllowance)
	})
}

func TestCloseWaitsForTheNodesThatRunLeftBehind(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(3)
		nodes[2].On("custom", fake.After(150*ms, fake.OK))
		eng := fake.NewEngine(t, nil, nodes...)
		r := resourceOf(redlock.NewMutex(eng, "m"))
		_, err := r.Run(t.Context(), engine.RunRequest{Script: r.Spec().Kind.Script("-- custom.lua: a script for tests.")})
		want.NoError(t, err)
		want.Equal(t, "time when Run returned", fake.Now(), tuning.SchedulingAllowance)

		want.NoError(t, eng.Close())
		want.Equal(t, "time when Close returned", fake.Now(), 150*ms)
	})
}

func TestRunNeedsAMajority(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		nodes := fake.NewNodes(3)
		nodes[1].On("custom", fake.Loading)
		nodes[2].On("custom", fake.Hang)
		_, err := runScript(t.Context(), t, engine.RunRequest{}, nodes...)
		want.ErrorContains(t, err, "node 1: LOADING Redis is loading the dataset in memory; node 2: no reply within 3s")

		_, err = runScript(fake.Timeout(t, ms), t, engine.RunRequest{}, nodes...)
		want.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestRunWaitsForReplicasOnRequest(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		r := resourceOf(newMutex(t, &core.Options{MinReplicas: 1}, fake.NewNode()))
		script := r.Spec().Kind.Script("-- custom.lua: a script for tests.")
		_, err := r.Run(t.Context(), engine.RunRequest{Script: script, Replicate: true})
		want.ErrorContains(t, err, "NOREPLICAS")
	})
}
