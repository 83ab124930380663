// Package sim simulates Redis nodes and the network in front of them, so that the real library and its real scripts
// can run in virtual time.
//
// A [Cluster] lives in a testing/synctest bubble. Each [Node] is an in-memory server with its own clock. Each [Client]
// has a [Link] to every node, which takes the place of an adapter and its pool. Nothing opens a socket or waits for
// real time. [Fault] lists what can go wrong.
//
// A bubble cannot stop single goroutines. A client that is paused or killed therefore only stops sending and
// receiving, and its timers still fire. Package chaos stops and kills real processes.
//
// # The random simulation
//
// This package's TestSimulation runs package workload on such clusters. Each seed determines a plan (plan_test.go):
// the number of nodes and clients, their options, the load, and the faults. A run has three parts:
//
//  1. Faults happen at random, within the assumptions of docs/guarantees.md (inject_test.go). Every safety rule
//     must hold.
//  2. After their effects have passed, there is a calm period. No call may fail, no lease may be lost, and waiters
//     must be served promptly and fairly (bounds_test.go).
//  3. The clients stop. No lock, subscription or goroutine may be left, and all other keys must expire.
//
// The tests in assumptions_test.go break each assumption on purpose, to show that the checks notice.
//
// To run more seeds than the default, use scripts/sim.sh. To repeat one run, and log its scripts and faults:
//
//	go test -C tests/sim -run 'TestSimulation$' -seed 17 -runs 1 -log sim.log
//
// # The grace period
//
// TestGracePeriodKeepsItsPromise is a second random simulation, in which servers do lose locks (graceperiod_test.go).
// It checks docs/guarantees.md#a-holder-stops-within-the-grace-period. That promise holds under these conditions:
//
//   - Both processes have default options. The servers report their IDs, and the Redis user may run INFO.
//   - The node, or on a Cluster the shard, has answered an attempt or a check of the rival in the last 30 s, and since
//     any previous failover.
//   - The holder is not paused. It can reach the new server from when the rival can, with round trips of up to 20 ms.
//     So the server does not stall during the period.
//   - Holder and rival leave a replaced primary within a second of each other.
//   - If that primary hangs, the calls that are pending there time out before it wakes. The holder may be the last
//     to leave only if its adapter has Route, it has no dead connections, and the successor is a promoted replica.
//   - The holder's pool has at most ten connections that have died silently, for each result of Route, and has room
//     for one more. On a Cluster, rueidis and valkey-go may have none, because they resend on the same connection.
//   - On a Cluster, the rival is over a second old, and has used the shard since any previous restart or first replica.
//     Without Route, it first meets a restarted server in a range of slots that it has used. A promoted replica has
//     had its copy of the data.
//   - If an address returns to a former server, the rival has known the other one for 3 s. A failover that
//     was rolled back is repeated no sooner than 20 s after the rival first met its server.
//   - A holder of over 32 leases has time to check them all. Larger batches of checks are not resent.
//
// Servers also stall without losing anything. A process whose adapter counts its dials must then open few connections.
//
// # Replay
//
// Delays, faults, IDs and jitter follow from the seed and the virtual time, and the simulation uses one processor. What
// remains is up to the Go runtime: the order of maps, and of goroutines and timers that are due together. That
// can change which calls share a batch, and the run then takes a different course. The plan is always the same, and
// about half of the runs repeat exactly. If a failure does not, repeat its seed with -count.
package sim
