package engine

import (
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
)

type (
	// An Instant is a point in time on both of the machine's clocks.
	Instant = transport.Instant
	// A Script is a Lua script, ready to be sent. [Kind.Script] creates one.
	Script = transport.Script
)

// A node is the transport's connection to one Redis deployment, together with what the engine keeps for it.
type node struct {
	*transport.Node
	index    int
	scripter core.Scripter
	releases pendingReleases
	retries  retryBudget
}
