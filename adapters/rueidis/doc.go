// Package rueidis is the adapter for github.com/redis/rueidis. Its go.mod names the oldest supported version.
//
//	locks, err := redlatch.New(nil, adapter.New(client)) // this package, imported as adapter
//
// The locks can share a client with the rest of the program. Standalone servers and Redis Cluster need no
// particular options. For Sentinel, set the Dialer of the client's Sentinel option:
//
//	rueidis.SentinelOption{
//		MasterSet: "main",
//		Dialer:    net.Dialer{Timeout: time.Second, KeepAlive: time.Second},
//	}
//
// Without KeepAlive, the client never pings its Sentinel. If that hangs together with the primary, the client
// misses the failover, and leases are lost. With it, the client recovers a few seconds after ConnWriteTimeout.
//
// Scripts must reach the primary, which the adapter cannot check. Do not use a client with ReplicaOnly, or with
// a SendToReplicas function that accepts commands that are not read-only.
//
// # Connections that a gateway drops
//
// A NAT gateway or load balancer may drop connections without closing them. The client keeps sending on such a
// connection until ConnWriteTimeout has passed, which takes about 12 s by default. A lease with the default
// Expiry survives that. For a shorter Expiry, set ConnWriteTimeout to a third of it or less.
//
// # Failovers
//
// The client follows the failovers of Sentinel and Redis Cluster. But if a DNS name or a proxy moves to a new
// primary, it keeps its shared connection to the old one. After the first READONLY, the adapter therefore uses
// the blocking pool. The application's own commands recover only if ConnLifetime is set, in versions that have it.
//
// After a READONLY from that pool, the adapter closes the next 1,000 connections that it uses. Each stale one can fail
// a call, so a lease with the default Expiry is at risk if more than about 30 are idle.
//
// Avoid DisableAutoPipelining if the address can move. The adapter cannot close such a client's stale connections, so
// it goes on opening one for each batch, and meets a stale one after every 1,000. Leases survive that, but calls there
// read old data until one fails.
//
// With DisableRetry, a failover can look like a closed client, which ends waiting calls with ErrClosed.
//
// # The blocking pool
//
// A subscription takes a connection from the blocking pool, and so does each batch of calls that waits for
// replicas (Options.MinReplicas) or follows a READONLY, so do not make BlockingPoolSize small.
//
// # Options.MinReplicas on Redis Cluster
//
// Each acquisition, poll and extension then opens and closes a connection, because the client has no safe way to reuse
// one. On loopback that makes locks four to five times slower, and on Linux each connection ties up a local port for a
// minute. For more than about a hundred such calls a second, use go-redis.
//
// These calls do not follow redirects: just after a failover or a slot migration they fail with a temporary error,
// until the client has reloaded its slot map.
package rueidis
