package sim

import (
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// A Fault is a kind of failure. Its value is the name under which it is reported.
type Fault string

// Faults of single calls and messages; see [Faults].
const (
	RequestLost      Fault = "request lost"
	ReplyLost        Fault = "reply lost"
	ResetBefore      Fault = "reset before script" // the connection breaks before the script runs
	ResetAfter       Fault = "reset after script"  // it breaks after some of a pipeline's scripts have run
	Delayed          Fault = "call delayed"
	Resent           Fault = "call resent"           // the reply is lost, and the Redis client repeats the call
	LateOriginal     Fault = "original arrives late" // the Redis client repeats a call that is still on its way
	ErrorReply       Fault = "error reply"           // LOADING, MASTERDOWN, READONLY or CLUSTERDOWN
	MessageLost      Fault = "message lost"
	MessageRepeated  Fault = "message repeated"
	SubscriptionHung Fault = "subscription hung" // it stops delivering messages, but does not fail
)

// Faults that are caused by the methods of [Node], [Link] and [Client].
const (
	NodePaused           Fault = "node paused"
	NodeCrashed          Fault = "node crashed"
	NodeLostRecent       Fault = "node lost recent writes"
	NodeLostAll          Fault = "node lost all data"
	NodeClockStepped     Fault = "node clock stepped"
	NodeClockDrifted     Fault = "node clock drifted"
	SubscriptionStranded Fault = "subscription stranded"
	LinkCut              Fault = "link cut"
	ConnectionClosed     Fault = "idle connection closed"
	ClientPaused         Fault = "client paused"
	ClientKilled         Fault = "client killed"
	ClientClockStepped   Fault = "client clock stepped"
)

// States in which a node rejects calls; see [Node.StartRejecting].
const (
	OutOfMemory   Fault = "out of memory"  // it rejects commands that may allocate
	DiskFailed    Fault = "disk failed"    // it rejects writes
	NodeDemoted   Fault = "node demoted"   // it has become a replica, and rejects writes
	ServerBusy    Fault = "server busy"    // it is running a slow script, and rejects everything
	Unauthorized  Fault = "wrong password" // it rejects everything
	SlotMigrating Fault = "slot migrating" // it rejects calls with several keys of which some do not exist
)

// Faults holds the probabilities of the faults with the same names. The zero value is a reliable network.
type Faults struct {
	// For each call. A call has at most one fault, so their sum must not exceed 1.
	RequestLost, ReplyLost, ResetBefore, ResetAfter, Delayed, Resent, LateOriginal, ErrorReply float64

	MessageLost, MessageRepeated float64 // for each message
	SubscriptionHung             float64 // for each subscription

	// MaxDelay bounds how late a call is with Delayed or LateOriginal.
	MaxDelay time.Duration
}

// choose returns the fault of a call, or "" if it has none.
func (f *Faults) choose(rng *rand.Rand) Fault {
	x := rng.Float64()
	for _, candidate := range [...]struct {
		fault       Fault
		probability float64
	}{
		{RequestLost, f.RequestLost}, {ReplyLost, f.ReplyLost},
		{ResetBefore, f.ResetBefore}, {ResetAfter, f.ResetAfter},
		{Delayed, f.Delayed}, {Resent, f.Resent}, {LateOriginal, f.LateOriginal}, {ErrorReply, f.ErrorReply},
	} {
		if x -= candidate.probability; x < 0 {
			return candidate.fault
		}
	}
	return ""
}

// Stats counts what has happened in one or more clusters. It is safe for concurrent use.
type Stats struct {
	Scripts atomic.Int64 // that nodes ran

	mu     sync.Mutex
	faults map[Fault]int64
}

// Count records that a fault has happened.
func (s *Stats) Count(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.faults == nil {
		s.faults = map[Fault]int64{}
	}
	s.faults[f]++
}

// Faults returns how often a fault has happened.
func (s *Stats) Faults(f Fault) int64 { return s.AllFaults()[f] }

// AllFaults returns the counts of all the faults that have happened.
func (s *Stats) AllFaults() map[Fault]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.faults)
}
