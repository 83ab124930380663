// Package rueidis is the adapter for github.com/redis/rueidis. Its go.mod names the oldest supported version.
//
//	locks, err := redlatch.New(&redlatch.Options{KeyPrefix: "lock:"}, adapter.New(client)) // adapter is this package
//
// The locks can share a client with the rest of the program. Standalone servers and Redis Cluster need no
// particular options. For Sentinel, set these in the client's options:
//
//	opts.Dialer = net.Dialer{Timeout: time.Second}
//	opts.Sentinel = rueidis.SentinelOption{
//		MasterSet: "main",
//		Dialer:    net.Dialer{Timeout: time.Second, KeepAlive: time.Second},
//
//		TopologyRefreshInterval: 5 * time.Second, // needs rueidis 1.0.77 or later
//	}
//
// Without KeepAlive, the client never pings its Sentinel. If that hangs together with the primary, the client
// misses the failover, and leases are lost. With it, the client recovers a few seconds after ConnWriteTimeout.
//
// Without TopologyRefreshInterval, the client can stay with the old primary until every replica follows the new
// one. If a replica needs a full copy first, that can take long enough for leases to be lost. With it, the
// client cannot switch while a refresh is dialing a hung primary, hence the short Timeout in opts.Dialer: with the default
// of 5 s and a down-after-milliseconds of 10 s, recovery took 20 s instead of 13 s, and some leases were lost.
//
// Scripts must reach the primary, which the adapter cannot check. Do not use a client with ReplicaOnly, or with
// a SendToReplicas function that accepts commands that are not read-only. Nor may the program run SELECT on it: a
// connection stays in the other database, where a held lock is granted again.
//
// # Connections that a gateway drops
//
// A NAT gateway or load balancer may drop connections without closing them. The client keeps sending on such a
// connection until ConnWriteTimeout has passed, which takes about 12 s by default. A lease with the default
// Expiry survives that. For a shorter Expiry, set ConnWriteTimeout to a third of it or less.
//
// # Failovers
//
// The client follows the failovers of Sentinel and Redis Cluster. With EnableRedirect it follows Valkey's too, because
// the adapter sends an EXISTS after each READONLY. But if a DNS name or a proxy moves to a new primary, the client
// keeps its shared connection to the old one. After the first READONLY, the adapter therefore uses the blocking
// pool. The application's own commands recover only if ConnLifetime is set, in versions that have it.
//
// Each stale connection in that pool fails a call before the adapter closes it with QUIT, which the server must allow.
// Extensions are retried about once a second, so a lease with the default Expiry is at risk if more than about 30 are
// idle. That is likely with DisableAutoPipelining; set BlockingPoolCleanup to a third of Expiry.
//
// With DisableRetry, a failover can look like a closed client, which ends waiting calls with ErrClosed. So can one
// with a RetryDelay that gives up, which happened with rueidis 1.0.75 but not with 1.0.80.
//
// # The blocking pool
//
// A subscription takes a connection from the blocking pool, and so does each batch of calls that waits for
// replicas (Options.MinReplicas) or follows a READONLY, so do not make BlockingPoolSize small.
//
// # A server at maxclients
//
// The client panics on a goroutine of its own if a context ends just as it connects to a full server, which the adapter
// avoids for its calls but cannot for the application's own commands with short deadlines.
//
// # Options.MinReplicas on Redis Cluster
//
// The client has no safe way to send WAIT on a pooled connection of a cluster, so every acquisition fails with
// ErrInvalid, and takes no lock. Among several nodes, the cluster counts as down. Give the locks a go-redis client.
package rueidis
