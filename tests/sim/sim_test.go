package sim_test

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/redlatch/redlatch/tests/sim"
	"github.com/redlatch/redlatch/tests/workload"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of a random simulation")
	runs      = flag.Uint64("runs", 0, "how many seeds it runs; by default, -short runs an eighth as many")
	hours     = flag.Float64("hours", 0, "run seeds until this much virtual time has passed, instead of -runs")
	logFile   = flag.String("log", "", "write each script and fault to this file")
)

// allFaults lists the faults that a long simulation has to cause at least once.
var allFaults = []sim.Fault{
	sim.RequestLost, sim.ReplyLost, sim.ResetBefore, sim.ResetAfter, sim.Delayed, sim.Resent, sim.LateOriginal,
	sim.ErrorReply, sim.MessageLost, sim.MessageRepeated, sim.SubscriptionHung, sim.SubscriptionStranded,
	sim.NodePaused, sim.NodeCrashed, sim.NodeLostRecent, sim.NodeLostAll, sim.NodeClockStepped, sim.NodeClockDrifted,
	sim.OutOfMemory, sim.DiskFailed, sim.NodeDemoted, sim.ServerBusy, sim.Unauthorized, sim.SlotMigrating,
	sim.LinkCut, sim.ConnectionClosed, sim.ClientPaused, sim.ClientKilled, sim.ClientClockStepped,
	failover, replicaStalled, holdersEvicted, queueEvicted, stateEvicted, slotsEvicted, holderRepaired,
}

const (
	defaultRuns     = 16  // enough to cause most faults and outcomes
	runsForCoverage = 200 // enough to cause them all
)

// useOneProcessor makes a bubble run faster, and its goroutines run in a repeatable order.
func useOneProcessor(t *testing.T) {
	procs, gcPercent := runtime.GOMAXPROCS(1), debug.SetGCPercent(800)
	t.Cleanup(func() {
		runtime.GOMAXPROCS(procs)
		debug.SetGCPercent(gcPercent)
	})
}

// Checks docs/guarantees.md#one-holder-at-a-time.
func TestSimulation(t *testing.T) {
	useOneProcessor(t)
	log := openLog(t)
	start, total, failedRuns := time.Now(), newResult(), 0

	seed := *firstSeed
	for ; !isFinished(seed-*firstSeed, defaultRuns, total); seed++ {
		p := newPlan(seed)
		if log != nil {
			p.cluster.Log = log
		}
		res := simulate(t, p)
		total.add(res)
		if len(res.violations) > 0 {
			failedRuns++
			t.Errorf("%v\nTo repeat this run, use -seed %d -runs 1. It has %d violations, and this plan:\n%+v",
				res.violations[0], seed, len(res.violations), *p)
		}
	}

	fmt.Printf("seeds %d to %d: %d failed; %.1f virtual hours and %d scripts in %v\n%v\n faults:\n%v\n",
		*firstSeed, seed-1, failedRuns, total.virtualTime.Hours(), total.scripts, time.Since(start).Round(second),
		total.outcomes, total.faults)

	missing := total.outcomes.Missing(workload.Outcomes)
	for _, fault := range allFaults {
		missing = append(missing, total.faults.Missing([]string{string(fault)})...)
	}
	completed, manyAreMissing := seed-*firstSeed, len(missing) > (len(allFaults)+len(workload.Outcomes))/4
	if (completed >= runsForCoverage && len(missing) > 0) || (completed >= defaultRuns && manyAreMissing) {
		t.Errorf("these never happened: %q", missing)
	}
}

// Only some of TestSimulation's seeds have this load, and a short run may have none.
func TestSimulationOfAHotSemaphore(t *testing.T) {
	useOneProcessor(t)
	p := newPlan(*firstSeed)
	p.useHotSemaphore()
	p.cluster.MaxLatency, p.rotatedNodes, p.unreachableNode, p.slowNode = ms, false, noNode, noNode
	p.networkFaults, p.machineFaults = sim.Faults{}, nil

	res := simulate(t, p)
	if len(res.violations) > 0 {
		t.Errorf("%d violations, such as: %v", len(res.violations), res.violations[0])
	}
	if grants := res.outcomes[workload.CountSeveralPermits]; grants < 50 {
		t.Errorf("several permits were granted only %d times", grants)
	}
}

// Some bugs take a mix of features under load, rather than a fault. With one name, most workers wait. With
// many, most hold a lock.
func TestSimulationOfHealthyNodesUnderLoad(t *testing.T) {
	useOneProcessor(t)
	const withoutLockAll = workload.AllFeatures &^ workload.LockAll
	for name, p := range map[string]*plan{
		"one node, one name":      newHealthyPlan(*firstSeed, 1, 1, withoutLockAll),
		"one node, many names":    newHealthyPlan(*firstSeed, 1, 15, withoutLockAll),
		"three nodes, one name":   newHealthyPlan(*firstSeed, 3, 1, withoutLockAll),
		"three nodes, many names": newHealthyPlan(*firstSeed, 3, 15, workload.AllFeatures),
	} {
		t.Run(name, func(t *testing.T) {
			res := simulate(t, p)
			for _, v := range res.violations {
				t.Error(v)
			}
			if res.outcomes[workload.CountGrants] == 0 {
				t.Errorf("no lock was granted:\n%v", res.outcomes)
			}
		})
	}
}

func isFinished(completed, byDefault uint64, total *result) bool {
	switch {
	case *hours > 0:
		return total.virtualTime.Hours() >= *hours
	case *runs > 0:
		return completed >= *runs
	case testing.Short():
		return completed >= byDefault/8
	default:
		return completed >= byDefault
	}
}

// openLog returns nil unless the flag -log is set.
func openLog(t *testing.T) *bufio.Writer {
	if *logFile == "" {
		return nil
	}
	file, err := os.Create(*logFile)
	if err != nil {
		t.Fatal(err)
	}

	log := bufio.NewWriter(file)
	t.Cleanup(func() {
		if err := log.Flush(); err != nil {
			t.Error(err)
		}
		file.Close()
	})
	return log
}
