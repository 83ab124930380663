// Package virtual tests the behavior of the locks in virtual time. The library and its Lua scripts are real,
// and run against the simulated nodes of package sim, so a test can state exactly who holds a lock and when.
// The only faults are those that a test injects.
//
// Besides its own assertions, every test checks that:
//
//   - no lease starts while a conflicting lease's context is still live;
//   - every key has a TTL after every call, and no key, subscription or goroutine is left at the end;
//   - the keys of a call share a cluster slot, and its context carries none of the caller's values;
//   - no ID asks a node for a lock after its release has been sent there;
//   - the slices that were passed to the adapter are never modified;
//   - each fault that the test injected into a call did happen.
//
// Network delays and the library's random choices follow from a seed, but the scheduler orders the goroutines that
// wake at the same instant. The tests must pass in any such order, and with any seed:
//
//	go test ./virtual -seed 7
//
// The flag -lua runs the scripts in another interpreter, such as lua5.4 or luajit.
//
// The harness is in world_test.go, network_test.go and locks_test.go.
package virtual
