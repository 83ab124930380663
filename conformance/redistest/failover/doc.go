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
// and the likely remedy.
//
// The faults are a planned failover, a crash, a hang, a primary that resumes late, and a half-migrated slot or a hang
// together with a Sentinel. The cases do not try MinReplicas, pipelines of several calls, a host that drops packets, or
// Sentinels that monitor several primaries. They do not notice scripts that go to replicas, and one run can miss a bug
// that costs one lease in a hundred. Nor do they show that a failover never grants a lock twice.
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
// version 5.4. On macOS, run "sudo sysctl -w kern.ipc.somaxconn=4096".
//
// No case is ever skipped. One that cannot be carried out fails with "no verdict on the adapter", and the reason.
package failover
