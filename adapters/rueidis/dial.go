package rueidis

import (
	"context"
	"time"

	"github.com/redis/rueidis"
)

// A server at maxclients sends its refusal before it reads anything. If a call's context ends between the dial and the
// handshake, the client takes that for a reply to no command, and panics on a goroutine of its own. So the adapter never
// passes its caller's context to a call that may dial.

// handshakeGrace is how long after its deadline a call on the blocking pool is canceled. It is ample for a client that
// has dialed to start its handshake, even on a busy machine.
const handshakeGrace = time.Second

// doBlocking sends commands on a connection of the blocking pool. Once it has started, only the deadline of ctx ends it.
//
// The client applies that deadline to its sockets, so no dial succeeds after it. But a wait for a full pool, or for
// a connection that is pipelining, ends only when the context is canceled.
func (s *Scripter) doBlocking(ctx context.Context, cmds ...rueidis.Completed) []rueidis.RedisResult {
	deadline, ok := ctx.Deadline() // redlatch always sets one
	if !ok || ctx.Err() != nil {
		return s.client.DoMulti(ctx, cmds...)
	}

	sendCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()

	// With a single timer, a pause of the process could use up the grace period too.
	timer := time.AfterFunc(time.Until(deadline), func() { time.AfterFunc(handshakeGrace, cancel) })
	defer timer.Stop()

	return s.client.DoMulti(withDeadline{sendCtx, deadline}, cmds...)
}

// withDeadline reports a deadline, but ends only when its Context does.
type withDeadline struct {
	context.Context
	deadline time.Time
}

func (c withDeadline) Deadline() (time.Time, bool) { return c.deadline, true }

// uninterrupted is a context for a command that the client retries, and so may dial for at any time. Only Err shows
// that it has ended. The client checks that between attempts, but the context that it derives for a dial never ends early.
type uninterrupted struct{ context.Context }

func (uninterrupted) Deadline() (time.Time, bool) { return time.Time{}, false }
func (uninterrupted) Done() <-chan struct{}       { return nil }
