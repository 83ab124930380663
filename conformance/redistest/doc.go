// Package redistest starts Redis and Valkey servers for tests, and can pause, kill and restart them.
//
//	func TestLock(t *testing.T) {
//		servers := redistest.Start(t, 3, nil)
//		redistest.NeedFaults(t, servers)
//		// Connect to servers[0].Addr() and so on.
//		redistest.Do(t, servers[0].Pause)
//	}
//
// Servers listen on free loopback ports. On Unix they are removed even if the test binary is killed.
// [Open], [OpenCluster] and [OpenSentinel] work outside tests, and the command cmd/redistest provides
// servers to any other command.
//
// # Where servers come from
//
// Unless a [Kind] is requested, the first of these that is available is used:
//
//   - [Given]: the servers listed in REDLATCH_ADDRS.
//   - [Containers]: containers started through testcontainers-go. See [Image] for the images.
//   - [Process]: child processes of the installed redis-server or valkey-server.
//   - [Embedded]: miniredis, inside this process. It is never chosen automatically if CI is set.
//
// # Environment
//
//   - REDLATCH_SERVERS: the only kind to use: addrs, containers, process or embedded.
//   - REDLATCH_REQUIRED: like REDLATCH_SERVERS, for CI. If it is containers, which support
//     everything, a test fails where this package would otherwise skip it.
//   - REDLATCH_ADDRS: comma-separated addresses of running servers.
//   - REDLATCH_IMAGE: the default for [Config].Image.
//   - REDLATCH_ENGINE: the container engine's command. The default is docker.
//   - REDLATCH_DEBIAN_MIRROR, REDLATCH_DEBIAN_KEYRING: where images get their packages; see images.sh.
package redistest
