// Package load runs package workload with many goroutines on healthy servers, where every call must work and every
// lease must last. It finds the bugs that take a mix of all features under load, rather than a fault.
//
// TestVirtualTime runs on simulated nodes, in the usual setup and with one thing changed at a time. TestRealServer
// runs each Redis client against a real server. The flag -seed chooses other workloads.
package load
