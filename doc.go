// Package redlatch provides distributed mutexes, reader-writer locks and counting semaphores on Redis or
// Valkey.
//
// [New] takes one or more servers, each bound by the adapter for a Redis client, and returns a [Provider]
// of locks. [Do] runs a function while a lock is held:
//
//	locks, err := redlatch.New(nil, goredis.New(client))
//	...
//	err = redlatch.Do(ctx, locks.Mutex("report"), func(ctx context.Context) error {
//		return write(ctx) // ctx also ends if the lock is lost
//	})
//
// # Leases
//
// Acquiring a lock yields a [Lease], which is extended in the background until it is released. If it cannot
// be extended in time, its context ends before anyone else can acquire the lock.
//
// No lock can stop a process that ignores its context, or that is paused and later resumes. To be safe
// against that, pass the lease's fencing token to the resource that the lock protects, and have the resource
// reject lower tokens. A server that loses its data also forgets its locks; see the RestartGuard and
// MinReplicas fields of [Options].
//
// # Packages
//
// A program needs this package and one adapter: adapters/goredis, adapters/redigo, adapters/rueidis or
// adapters/valkeygo. This package is a facade. The locks are implemented in packages redlock and semaphore,
// on top of package core, and each type is documented where it is defined.
//
// Package election chooses a leader, owned has locks that outlive a process, observe reports what the locks
// are doing, and admin inspects and revokes them. Module redlatchtest provides an in-memory server for tests.
package redlatch
