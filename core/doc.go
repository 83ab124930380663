// Package core defines what users of the locks and authors of adapters work with. Most programs use it through
// package redlatch, which has aliases for the types that they need.
//
// # For users
//
// Each lock is a [Locker], and acquiring one yields a [Lease]. [Options] configures all the locks of a provider,
// and [LockOptions] a single one. Every error wraps one of this package's errors, a context's error, or a
// [NodeError].
//
// # For authors of adapters
//
// An adapter binds a Redis client by implementing [Scripter], and optionally [Pipeliner], [Subscriber] and the
// other interfaces in scripter.go. It only translates calls and errors. Batching, timeouts, retries and checks on
// subscriptions are written once, above it, for every adapter alike.
//
// # Reading the code
//
// This package never contacts a server. Start with scripter.go and locker.go, which are the two ends of the
// library. Then read lease.go and bind.go, which end a holder's contexts when its lease ends, and group.go,
// which joins several leases into one.
//
// What lies between the two ends is in package core/engine, including the deadline of a lease and the timer that
// enforces it (held.go). The engine creates and ends leases through backend.go, which programs have no use for.
package core
