// Package redlatchtest provides locks for tests that have no Redis server.
//
// [New] returns a real provider on an in-memory server, which runs the same Lua scripts as Redis does:
//
//	func TestReport(t *testing.T) {
//		locks := redlatchtest.New(t, nil)
//		if err := Report(t.Context(), locks); err != nil {
//			t.Error(err)
//		}
//	}
//
// The test fails if it forgets to release a lease. The server uses no sockets, so it also works with
// testing/synctest, where waiting for a lock to expire takes no real time.
//
// To test contention, pass the same [Node] to two providers, which then act as two processes. To test
// failures, make the node fail, hang or restart. To take a single lock from its holder, use package admin.
package redlatchtest
