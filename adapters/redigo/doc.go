// Package redigo is the adapter for redigo, version 1.8.9 and later.
//
//	locks, err := redlatch.New(nil, redigo.New(pool))
//
// The adapter can share a pool with the rest of the program. Set the pool's MaxIdle, or redigo opens a connection
// for every call. The adapter applies its own read timeout, and dials subscriptions outside the pool.
//
// redigo does not follow redirects, so it does not work with Redis Cluster. For Sentinel, the pool's dial
// function must look up the primary each time.
//
// # Failovers
//
// When another server becomes the primary, redigo keeps its connections to the old one, and locks fail with
// READONLY for as long as those stay in the pool. If Sentinel or a DNS name can move the primary, do one of
// these:
//
//   - Set TestOnBorrow to a function that sends ROLE and rejects a connection to a replica. No call fails,
//     but each takes another round trip.
//   - Set MaxConnLifetime, for example to 10 s. Calls fail for up to that long, so it must be well below
//     Options.Expiry.
//
// # Connections that a gateway drops
//
// A NAT gateway or load balancer may drop idle connections without closing them. A call on such a
// connection gets no reply, so the extension of a lease is retried on another one, up to five times a second.
// If more than about 50 are idle, a lease with the default Expiry may be lost before a retry finds one that
// works. Set IdleTimeout below the gateway's idle timeout. In addition:
//
//   - If you set TestOnBorrow, dial with DialReadTimeout. Otherwise TestOnBorrow waits forever on a
//     dropped connection.
//   - If you set MaxActive, allow at least four connections. A retry needs a free connection while the
//     earlier attempts are still waiting.
package redigo
