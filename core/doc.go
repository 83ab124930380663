// Package core is the client-agnostic layer on which the locks are built. Most programs use it
// through package redlatch, which has aliases for the types they need.
//
// # For users
//
// A [Client] groups the Redis nodes and is configured by [Options]. Packages redlock and semaphore
// create locks from it. Each lock is a [Locker], and acquiring one yields a [Lease].
//
// # For authors of adapters
//
// An adapter binds a Redis client by implementing [Scripter], and optionally [Pipeliner] and
// [Subscriber]. It only translates calls and errors. Batching, timeouts, retries and checks on
// subscriptions happen here, for every adapter alike.
//
// # For authors of locks
//
// A kind of lock has two parts. Its [Kind] is a few Lua functions that say who may hold it at the
// same time on one node. Its [Algorithm] gets the nodes' replies through an [Acquisition], and
// decides whether the lock is held. A [Resource] ties both to a name and adds everything else:
// queuing, extension, events and errors. Package semaphore is a short example. For a lock on a
// majority of the nodes, start from redlock.MutexSpec and replace its Kind.
// This part of the API may change in any minor version.
//
// # Reading the code
//
// A call of Lock passes through resource.go, localqueue.go, delegate.go, the algorithm,
// acquisition.go, node.go, batcher.go and batch.go to lua/acquire.lua. Then held.go keeps the lock
// alive, and release.go ends it.
//
// Mutexes are locked in this order: heldLock.mu, then any of Client.mu, Acquisition.mu and Lease.mu, and
// last those of the notifier, the nodes and the batchers. The result of a call is delivered with none held.
package core
