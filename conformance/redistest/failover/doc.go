// Package failover tests that an adapter follows the failovers of Redis Cluster and Sentinel.
//
//	func TestFailovers(t *testing.T) {
//		failover.Cluster(t, func(t *testing.T, seeds []string) core.Scripter {
//			client := someclient.NewCluster(seeds)
//			t.Cleanup(func() { client.Close() })
//			return myadapter.New(client)
//		})
//	}
//
// Each case is a subtest with its own servers, ten clients that hold a lock, and ten that wait for one. After the
// fault, every lease must be extended within 15 s, and every waiter must get its lock once that is released. Time
// counts only while the new primary accepts writes, so a late promotion does not fail a case. A failure names the rule
// and the likely remedy. docs/adapters.md#cluster-and-sentinel-clients in the repository says what is not tested.
//
// The cases mostly wait, so they all run at once, whatever -parallel says, and take up to a minute together. Use -run
// or -skip to choose among them.
//
// # Servers
//
// Package [redistest] starts the servers, by default in containers with host networking. With Docker Desktop or a
// rootless engine, set REDLATCH_SERVERS=process to use an installed redis-server. The servers replace a primary after
// 5 s, as docs/running.md#server-settings advises.
//
// A hung server must go on accepting connections, so the system should allow a backlog of 4096. Linux does since
// version 5.4. On macOS, raise kern.ipc.somaxconn.
//
// No case is ever skipped. One that cannot be carried out fails with "no verdict on the adapter", and the reason.
package failover
