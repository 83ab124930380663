package engine

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/ids"
)

// errHeldHere is why callers wait for a lock that their queue has just given to another caller.
var errHeldHere = failure.WithMessage(core.ErrNotAcquired, "held by this process")

// Refusal returns the error for an attempt that the nodes' replies to [Acquisition.Acquire] have denied. It wraps
// [core.ErrNotAcquired], and describes the holder or waiter that most of the replies name.
func (r *Resource) Refusal(replies ...Reply) error {
	var chosen obstacle
	var mostNodes int
	for _, reply := range replies {
		nodes := 0
		for _, other := range replies {
			if other.obstacle.name == reply.obstacle.name {
				nodes++
			}
		}
		if reply.obstacle.name != "" && nodes > mostNodes {
			chosen, mostNodes = reply.obstacle, nodes
		}
	}

	if mostNodes == 0 {
		return core.ErrNotAcquired
	}
	return refusal{chosen, mostNodes, r}
}

// A refusal is [core.ErrNotAcquired] with a better message. A waiter gets one at every poll, so the message is
// built only on demand. That also keeps the time left current until the error is wrapped for the caller.
type refusal struct {
	obstacle
	nodes    int // how many have named the obstacle
	resource *Resource
}

func (e refusal) Unwrap() error { return core.ErrNotAcquired }

func (e refusal) Error() string {
	text := e.describe()
	if r := e.resource; e.nodes < r.Quorum() {
		text += fmt.Sprintf(", according to %d of %d nodes", e.nodes, r.NumNodes())
	}
	return text
}

// describe says who is in the way. The prefixes come from lua/acquire.lua and lua/prelude.lua.
func (e refusal) describe() string {
	if id, ok := strings.CutPrefix(e.name, "waiting:"); ok {
		return fmt.Sprintf("awaited by %s, which is ahead in the queue", e.clientOf(id))
	}

	text := e.describeHolder()
	if e.resource.spec.Capacity > 1 {
		return "too few permits are free; some are " + text
	}
	return text
}

func (e refusal) describeHolder() string {
	const (
		forAnother     = " for another %v"
		unlessExtended = " (expires in %v, unless it is extended)"
		unlessRenewed  = " (expires in %v, unless it is renewed)"
	)

	if id, ok := strings.CutPrefix(e.name, "reserved:"); ok {
		return fmt.Sprintf("reserved for %s, whose turn has come", e.clientOf(id))
	}
	if id, ok := strings.CutPrefix(e.name, "revoked:"); ok {
		return fmt.Sprintf("revoked from %s, but still locked%s", e.clientOf(id), e.timeLeft(forAnother))
	}
	if id, ok := strings.CutPrefix(e.name, "released:"); ok {
		return fmt.Sprintf("released by %s, but locked%s (minimum hold time)", e.clientOf(id), e.timeLeft(forAnother))
	}

	switch parts, _ := ids.Parse(e.name); parts.Mode {
	case "read":
		return "held for reading by " + e.clientOf(e.name) + e.timeLeft(unlessExtended)
	case "owned": // the process that acquired it may be long gone
		return "held as an owned lock, acquired by " + e.clientOf(e.name) + e.timeLeft(unlessRenewed)
	default:
		return "held by " + e.clientOf(e.name) + e.timeLeft(unlessExtended)
	}
}

// clientOf names the client that created id. Anyone who can write to the server chooses id, so only a label is
// shown, quoted and bounded. Another library's value may be a secret.
func (e refusal) clientOf(id string) string {
	const maxLabelShown = 100 // bytes

	switch parts, isOurs := ids.Parse(id); {
	case !isOurs:
		return "another library"
	case parts.Client == e.resource.engine.id:
		return "this process"
	case parts.Label == "":
		return "another client"
	case len(parts.Label) > maxLabelShown:
		return strconv.Quote(parts.Label[:maxLabelShown] + "...")
	default:
		return strconv.Quote(parts.Label)
	}
}

// timeLeft formats the time until the obstacle expires. It returns "" if the obstacle never expires, or if the reply
// is too old to tell.
func (o obstacle) timeLeft(format string) string {
	left := time.Until(o.expires).Round(time.Millisecond)
	if left <= 0 {
		return ""
	}
	if left > time.Second {
		left = left.Round(time.Second)
	}
	return fmt.Sprintf(format, left)
}
