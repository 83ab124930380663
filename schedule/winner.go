package schedule

// A replica that is refused must not take just any holder for the winner. A request that timed out can reach a node
// later, and holds the mutex until its release arrives. If every replica stopped for such a stray grant, none would run
// the job. So the winner announces itself on the nodes, and the others look for that.

import (
	"context"
	_ "embed"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/ready"
	"github.com/redlatch/redlatch/redlock"
)

var (
	//go:embed lua/announce.lua
	announceLua string
	//go:embed lua/holder.lua
	holderLua string

	announceScript = redlock.MutexSpec().Kind.Script(announceLua)
	holderScript   = redlock.MutexSpec().Kind.Script(holderLua)
)

// A holderKind says who has the mutex. The values are the replies of lua/holder.lua.
type holderKind int64

const (
	unknownHolder holderKind = iota // a stray grant, a split vote, the rest of an earlier hold, or another program
	thisRun                         // the winner, whose hold outlasts this replica's deadline
	earlierRun                      // a job that is still running after its hold
)

// announce records on the nodes that the holder of lease is the winner. It returns when that is done or the lease has
// ended, so the job need not wait for it. If it fails, the other replicas keep trying until they see the release.
func (r *run) announce(lease *redlatch.Lease) {
	_, _ = ready.Wait(lease.Context(), func(ctx context.Context) ([]engine.Result, error) {
		state, err := admin.Inspect(ctx, r.mutex) // for the lease's ID
		if err != nil || !state.Held {
			return nil, err
		}
		holdLeft := max(time.Until(r.holdUntil), 0)
		args := []string{state.Holders[0].ID, engine.FormatMillis(holdLeft)}
		return r.resource.Run(ctx, engine.RunRequest{Script: announceScript, Args: args, HeldKeysOnly: true})
	})
}

// identifyHolder returns the kind of holder that a majority of the nodes has. Fewer prove nothing, because a node that
// was hung can still have the previous run's lock.
func (r *run) identifyHolder(ctx context.Context) holderKind {
	args := []string{"", engine.FormatMillis(max(time.Until(r.deadline), 0))}
	request := engine.RunRequest{Script: holderScript, Args: args, HeldKeysOnly: true, ReadOnly: true}
	results, err := r.resource.Run(ctx, request)
	if err != nil {
		return unknownHolder // the next attempt reports the failure
	}

	votes := map[holderKind]int{}
	for _, result := range results {
		reply, _ := result.Value.(int64) // a node that has failed counts for unknownHolder
		kind := holderKind(reply)
		if votes[kind]++; votes[kind] == r.resource.Quorum() {
			return kind
		}
	}
	return unknownHolder
}
