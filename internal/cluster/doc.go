// Package cluster is a set of nodes, and everything that is true of a node whatever is asked
// of it. It knows no lock: leases and waiters are interfaces here.
//
// A [Set] is the nodes of one provider with its options. It has the timers of its leases and retries (schedule.go), hands events to
// the user's function (observer.go), and ends all of that in [Set.Close].
//
// A [Node] is one Scripter and what its answers have shown (health.go, plain.go). A call goes through [Node.Run], through
// [Node.RunVerified] where the answer counts together with others', or through [Node.RunPromptly], in the caller's goroutine. These
// limits are kept here:
//
//	gate.go       512 attempts of a set are under way, in the order in which they came; 16 after one was late
//	backlog.go    512 other calls of a node are; of a failing node one lease is tried at a time
//	abandoned.go  64 calls that nobody waits for any more, and the node is not asked
//	batcher.go    a caller's own call ends soon; few writes are under way to a server, the rest go together
//	limit.go      every call ends with the window; calls that begin together share the context
//
// The rest is what makes answers mean what they say: verify.go (no server counts twice), remains.go (what this process
// is removing is not others'), listen.go (one subscription for all waiters, and one for all holders).
//
// # Mutexes
//
// The mutexes of package engine come first. None of this package is held while a lease or a waiter is called, nor while anything is
// waited for.
package cluster
