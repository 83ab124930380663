// Package chaos runs package workload in several processes, against real servers, while it breaks the servers, the
// network and the processes at random. It needs Unix, and containers or an installed redis-server.
//
// There are four deployments: one-node, three-nodes, sentinel and cluster. By default each gets 15 seconds of
// faults. To test one for longer, run
//
//	go test -C tests/chaos -timeout 0 -run TestChaos/sentinel -for 1h
//
// A long test consists of rounds, each with new servers and processes. A round starts with faults, lets their
// effects pass, and ends with a calm period. The flag -seed repeats the choice of faults, but not their timing.
//
// # Faults
//
//   - Processes are killed and replaced, or stopped for longer than their leases last.
//   - Servers are paused, or killed and restarted with their data. They close their clients' connections.
//   - Independent servers also fail together, reject writes for each of Redis's reasons, and evict keys on which no
//     guarantee depends. A proxy between each process and each server cuts, stalls, delays and repeats traffic.
//   - Sentinel fails over, with or without killing the primary. The clients set Options.MinReplicas.
//   - A cluster migrates the slots of the locks.
//
// None of these breaks an assumption of docs/guarantees.md, so there must be no violation.
//
// # Checks
//
// Package workload lists the checks on locks and calls. In the calm period, no call may fail, no lease may be lost,
// and waiters must be served promptly. A busy machine could break these three rules, so they are waived for a
// round in which the machine has stalled. At the end, no goroutine may be left in a process, and no lock on a server.
//
// The processes' records are compared by the machine's wall clock. A round in which it is stepped is discarded.
package chaos
