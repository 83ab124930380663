// Package redistest starts Redis and Valkey servers for tests, and can pause, kill and restart them.
//
//	func TestLock(t *testing.T) {
//		servers := redistest.Start(t, 3, nil)
//		// Connect to servers[0].Addr() and so on.
//	}
//
// The servers run in containers, through testcontainers-go, which pulls their image if it is missing. If
// there is no container engine on this machine, the test fails. Two environment variables change the defaults:
//
//   - REDLATCH_IMAGE names another [Image] than redis:8.0.
//   - REDLATCH_SERVERS names another [Kind] of server: debian, process or miniredis.
//
// Servers listen on free loopback ports. On Unix they are removed even if the test binary is killed, so this
// package sets TESTCONTAINERS_RYUK_DISABLED unless it is set already. The containers of a Cluster or a Sentinel
// deployment need host networking. With Docker Desktop or a rootless engine, use [Process] for those.
//
// # Stability
//
// Only what an adapter's author needs is stable: [Start], [StartCluster], [StartSentinel], [Addrs], [Server.Addr],
// [Sentinel.Addrs], [Sentinel.Name], the Image in [Config], the two variables above, package failover, and the
// redistest command. The rest serves redlatch's own tests, and may change in any version.
package redistest
