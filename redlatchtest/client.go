package redlatchtest

import (
	"context"
	"time"

	"github.com/redlatch/redlatch/core"
)

// A client connects one provider to a node. A fault can block calls until long after the provider has been closed, so
// the client ends those, as closing a Redis client does. The fault remains for the node's other providers.
//
// Subscribe needs no wrapper, because closing the provider ends its context.
type client struct {
	*Node
	lifetime context.Context
}

// bind returns a child of ctx that also ends with the client.
func (c client) bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(c.lifetime, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

func (c client) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	return core.PipelineOne(ctx, c, core.Call{Command: "EVAL", Script: source, Keys: keys, Args: args})
}

func (c client) EvalSha(ctx context.Context, sha1 string, keys, args []string) (any, error) {
	return core.PipelineOne(ctx, c, core.Call{Command: "EVALSHA", Script: sha1, Keys: keys, Args: args})
}

func (c client) Pipeline(ctx context.Context, calls []core.Call) ([]any, error) {
	ctx, cancel := c.bind(ctx)
	defer cancel()
	return c.Node.Pipeline(ctx, calls)
}

func (c client) PipelineAndWait(
	ctx context.Context, calls []core.Call, replicas int, timeout time.Duration,
) ([]any, int, error) {
	ctx, cancel := c.bind(ctx)
	defer cancel()
	return c.Node.PipelineAndWait(ctx, calls, replicas, timeout)
}
