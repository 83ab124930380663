// Code generated from adapters/rueidis/doc.go by scripts/valkeygo.sh; DO NOT EDIT.

// Package valkeygo binds a valkey-go client to redlatch.
//
// The client's module is github.com/valkey-io/valkey-go. The module once published as
// github.com/rueian/valkey-go moved there, and the old path is no longer served.
//
//	client, err := valkey.NewClient(valkey.ClientOption{
//		InitAddress:      []string{"localhost:6379"},
//		AlwaysPipelining: true, // calls share a connection
//	})
//	node := adapter.New(client) // this package, imported under another name
//
// # Deployments
//
//   - Standalone, Sentinel (set Sentinel.TopologyRefreshInterval: without it a
//     missed event leaves the client on the old master) and Cluster.
//   - Not with ReplicaOnly: replicas refuse to write. A client does not show its
//     options, so Check cannot reject it.
//   - SendToReplicas must return false for EVALSHA and EVAL, as
//     cmd.IsReadOnly() does.
//
// # Timeouts
//
// A call returns when its context ends, whatever the client does. A goroutine may wait for the client a little longer:
// for up to Dialer.Timeout while it connects, and with DisableAutoPipelining for up to ConnWriteTimeout, by default
// 10 s. The client is not told the deadline, since it would close the connection when that passes, and end all other
// calls there.
//
// # Broken connections
//
// valkey-go sends only read-only commands twice when a connection breaks, and no script
// is one. A Scripter sends such a call again, over up to four connections of the
// blocking pool, which counts for BlockingPoolSize; redlatch's scripts are safe to run twice.
//
// It does the same where a connection answers READONLY, which behind an address that has
// moved goes on for ever: valkey-go keeps its connections to the old primary. Locks are
// had meanwhile, at the price of a new connection for each call, but the application's own
// writes fail. Set ConnLifetime (10 s, say), which brings the shared connections over to the
// new primary.
//
// A gateway may drop connections without telling either side. valkey-go gives a silent one up after
// ConnWriteTimeout, by default 10 s. A call that has no answer after a second, while no other call has
// one either, is sent again over a new connection of the blocking pool. So are all others until the
// shared connections answer.
//
// A call on a closed client is core.ErrClosed, unless the client has ever failed to connect:
// valkey-go then returns the last such failure, also once it is closed.
//
// Client-side caching may be on or off; scripts do not use it. Hooks see all words of a
// command as strings, on its first use the source of a script among them. Errors name
// the addresses of Client.Nodes.
//
// # Subscriptions
//
// Each subscription takes one dedicated connection, which counts for
// BlockingPoolSize; in RESP2 the client makes a second one for it. When none is
// left, Subscribe waits for one without regard to its context. Silent for five
// seconds, a subscription is given up: it is asked for again every two seconds,
// which needs no permission beyond SUBSCRIBE.
package valkeygo
