// Package conformance tests an adapter against real servers. It checks the rules of [core.Scripter] and of the
// optional interfaces that the adapter implements. Then it checks that locks keep their guarantees through
// the adapter while the network fails.
//
//	func TestConformance(t *testing.T) {
//		servers := redistest.Start(t, 3, nil)
//		conformance.Run(t, redistest.Addrs(servers), func(t *testing.T, addr string) core.Scripter {
//			client := someclient.New(addr)
//			t.Cleanup(func() { client.Close() })
//			return myadapter.New(client)
//		}, nil)
//	}
//
// Package [github.com/redlatch/redlatch/conformance/redistest] starts the servers in containers. Its subpackage
// failover puts clients of Cluster and Sentinel through real failovers.
//
// Each case is a subtest with a stable name, such as Scripter/NoScript. A case that fails prints the rule
// that it tests, and the suite ends with how many passed, failed and were skipped. Many cases put a TCP proxy
// between the client and the server, to read the commands or to cut, stall and drop connections.
//
// Use servers that exist for testing, without TLS. The suite writes only keys that contain
// "redlatch-conformance" and have a TTL, but it also flushes the script cache.
package conformance
