// Package engine takes locks on 1 to N nodes: see docs/how-it-works.md.
//
// A [Group] is the node set of a provider, and a [Lock] one lock on it. A call that waits joins the line of this process
// (line.go), whose front makes a hold (hold.go) and asks its panel of nodes (panel.go, ask.go). What becomes of a hold is decided by
// package quorum. This package keeps its time, makes its calls from its seat at each node (seat.go, answer.go), and gives it to
// callers as leases (lease.go, release.go). A free mutex on one node goes a quicker way there and back (quick.go).
//
// # Mutexes
//
// hold.mu guards all of a hold. A hold that yields is locked before its successor, and both before Group.mu, which
// guards the lines of callers. The mutexes of package cluster come last. None is held while anything is waited for.
package engine
