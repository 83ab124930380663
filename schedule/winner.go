package schedule

// A replica that is refused must not take just any holder for the winner. A request that timed out can reach a node
// later, and holds the mutex until its release arrives. If every replica stopped for such a stray grant, none would run
// the job. So the winner announces itself on the nodes, and the others look for that.

import (
	"context"
	_ "embed"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/backoff"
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

// announce records on the nodes that the holder of lease is the winner. It returns when a majority has that or the
// lease has ended, so the job need not wait for it. Until then, the other replicas keep trying.
func (r *run) announce(lease *redlatch.Lease) {
	ctx, id := lease.Context(), engine.HolderID(lease)
	for attempt := 0; ; attempt++ {
		args := []string{id, engine.FormatMillis(max(time.Until(r.holdUntil), 0))}
		results, _ := r.resource.Run(ctx, engine.RunRequest{Script: announceScript, Args: args, HeldKeysOnly: true})

		reply, isAgreed := r.majorityReply(results)
		isRecorded := isAgreed && engine.Status(reply) == engine.OK
		if isRecorded || !backoff.Sleep(ctx, backoff.Delay(0, attempt)) {
			return
		}
	}
}

// identifyHolder returns the kind of holder that a majority of the nodes has. Fewer prove nothing, because a node that
// was hung can still have the previous run's lock.
func (r *run) identifyHolder(ctx context.Context) holderKind {
	args := []string{"", engine.FormatMillis(max(time.Until(r.deadline), 0))}
	request := engine.RunRequest{Script: holderScript, Args: args, HeldKeysOnly: true, ReadOnly: true}
	results, _ := r.resource.Run(ctx, request) // the next attempt reports a failure
	if reply, isAgreed := r.majorityReply(results); isAgreed {
		return holderKind(reply)
	}
	return unknownHolder
}

// majorityReply returns the integer that a majority of the nodes has replied, or false if there is none.
func (r *run) majorityReply(results []engine.Result) (reply int64, isAgreed bool) {
	votes := map[int64]int{}
	for _, result := range results {
		reply, hasReplied := result.Value.(int64)
		if !hasReplied {
			continue
		}
		if votes[reply]++; votes[reply] == r.resource.Quorum() {
			return reply, true
		}
	}
	return 0, false
}
