// Code generated from adapters/rueidis/doc.go by scripts/valkeygo.sh; DO NOT EDIT.

// Package valkeygo is the adapter for github.com/valkey-io/valkey-go. Its go.mod names the oldest supported version.
//
//	locks, err := redlatch.New(nil, adapter.New(client)) // this package, imported as adapter
//
// The locks can share a client with the rest of the program, and need no particular options. Standalone
// servers, Sentinel and Redis Cluster all work.
//
// Scripts must reach the primary, which the adapter cannot check. Do not use a client with ReplicaOnly, or with
// a SendToReplicas function that accepts commands that are not read-only.
//
// # Connections that a gateway drops
//
// A NAT gateway or load balancer may drop connections without closing them. The client keeps sending on such a
// connection until ConnWriteTimeout has passed, which takes about 11 s by default. A lease with the default
// Expiry survives that. For a shorter Expiry, set ConnWriteTimeout to a third of it or less.
//
// # Failovers
//
// The client follows the failovers of Sentinel and Redis Cluster. But if a DNS name or a proxy moves to a new
// primary, it keeps its connections to the old one, and locks fail with READONLY. Set ConnLifetime, which was
// added in version 1.0.60, for example to 10 s. Calls fail for up to that long, so it must be well below
// Options.Expiry.
//
// With DisableRetry, a failover can look like a closed client, which ends waiting calls with ErrClosed.
//
// # Dedicated connections
//
// A subscription takes a connection from the blocking pool, and so does each batch of calls that waits for
// replicas (Options.MinReplicas). On Redis Cluster, each such call is its own batch, and does not follow
// redirects: just after a failover or a slot migration it fails with a temporary error, until the client has
// reloaded its slot map.
package valkeygo
