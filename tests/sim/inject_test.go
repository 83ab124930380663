package sim_test

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/tests/sim"
)

// The faults that a run composes from the operations of package sim.
const (
	failover       sim.Fault = "failover"
	replicaStalled sim.Fault = "replica stalled"
	holdersEvicted sim.Fault = "holders evicted"
	queueEvicted   sim.Fault = "queue evicted"
	stateEvicted   sim.Fault = "token evicted"
	slotsEvicted   sim.Fault = "slots evicted"
	holderRepaired sim.Fault = "lost lock repaired"
)

// maxDrift is how much faster or slower a node's clock may run. The library allows for 1%.
const maxDrift = 0.008

// maxScripts ends the faulty period of a busy run early. Many short runs find more than a few long ones.
const maxScripts = 10_000

// An injector causes the faults of machines.
type injector struct {
	*run
	pending  sync.WaitGroup // faults that have yet to end
	nodesOut atomic.Int64
	setBack  map[*sim.Node]time.Duration
}

// injectFaults runs the faulty period, and returns when all its faults have ended.
func (r *run) injectFaults() {
	in := &injector{run: r, setBack: map[*sim.Node]time.Duration{}}
	r.network.SetFaults(&r.networkFaults)
	for _, node := range r.network.Nodes {
		node.SetReplicationLag(r.replicationLag)
	}

	ctx, cancel := context.WithTimeout(context.Background(), r.faultPeriod)
	defer cancel()
	for backoff.Sleep(ctx, r.random.between(0, 2*r.faultInterval)) && r.stats.Scripts.Load() < maxScripts {
		if len(r.machineFaults) > 0 {
			in.inject(pick(r.random, r.machineFaults...))
		}
	}
	in.pending.Wait()
	r.network.SetFaults(nil)
}

func (in *injector) inject(fault sim.Fault) {
	r, expiry := in.random, in.workload.Options.Expiry
	node, position := pick(r, in.network.Nodes...), r.IntN(len(in.alive))
	client, duration := in.alive[position], r.between(expiry/100, 2*expiry)

	switch fault {
	case sim.NodePaused:
		in.takeOut(duration, node.Pause, node.Resume)
	case sim.NodeCrashed:
		in.crash(node, sim.KeepAll, duration/2)
	case sim.NodeLostRecent:
		in.crash(node, sim.KeepReplicated, in.downtimeAfterDataLoss())
	case sim.NodeLostAll:
		in.crash(node, sim.KeepNone, in.downtimeAfterDataLoss())
	case sim.OutOfMemory, sim.DiskFailed, sim.NodeDemoted, sim.ServerBusy, sim.Unauthorized, sim.SlotMigrating:
		in.takeOut(duration, func() { node.StartRejecting(fault) }, func() { node.StopRejecting(fault) })
	case sim.SubscriptionStranded:
		in.after(duration, node.StrandSubscriptions())
	case sim.NodeClockStepped:
		in.stepClock(node)
	case sim.NodeClockDrifted:
		in.changeClockRate(node)
	case holdersEvicted, queueEvicted, stateEvicted, slotsEvicted:
		in.evict(fault)

	case replicaStalled:
		in.stallReplica(node, duration, func() {})
	case failover: // the stall makes it likely that writes are lost
		in.stallReplica(node, r.between(0, second), func() { in.failOver(node) })

	case sim.LinkCut:
		if !in.isCutOff(position) || node.Index != in.unreachableNode {
			client.Link(node.Index).Cut(true)
			in.after(duration, func() { client.Link(node.Index).Cut(false) })
		}
	case sim.ConnectionClosed:
		for _, p := range in.alive {
			p.Link(node.Index).CloseIdleConnections(1 + r.IntN(16))
		}
	case sim.ClientPaused:
		client.Pause(r.chance(0.5))
		in.after(duration, client.Resume)
	case sim.ClientClockStepped:
		client.Step(pick(r, r.between(-expiry, expiry), r.between(-3*time.Hour, 3*time.Hour)))
	case sim.ClientKilled:
		client.Kill()
		client.application.Stop()
		in.startProcess(position)
	}
}

func (in *injector) after(d time.Duration, f func()) {
	in.pending.Go(func() {
		time.Sleep(d)
		f()
	})
}

// takeOut makes a node unavailable for a while, unless too many are already.
func (in *injector) takeOut(d time.Duration, begin, end func()) {
	if in.nodesOut.Load() >= int64(in.maxNodesOut) {
		return
	}
	in.nodesOut.Add(1)
	begin()
	in.after(d, func() {
		end()
		in.nodesOut.Add(-1)
	})
}

func (in *injector) crash(node *sim.Node, keep sim.Keep, downtime time.Duration) {
	loading := pick(in.random, 0, in.random.between(0, 2*second))
	if !node.Down() {
		in.takeOut(downtime, func() { node.Crash(keep) }, func() { node.Restart(loading) })
	}
}

// downtimeAfterDataLoss is longer than any lock lasts and than any token is ahead of the clock, unless the restart
// guard takes care of that.
func (in *injector) downtimeAfterDataLoss() time.Duration {
	if in.workload.Options.RestartGuard != 0 || in.broken == earlyRestart {
		return in.random.between(10*ms, in.workload.Options.Expiry/2)
	}
	shortest := in.workload.MaxTTL() + 3*second
	return in.random.between(shortest, 2*shortest)
}

// stallReplica keeps new writes from the replica for d. Then it calls atEnd, just before they would arrive.
func (in *injector) stallReplica(node *sim.Node, d time.Duration, atEnd func()) {
	in.stats.Count(replicaStalled)
	node.SetReplicationLag(d + in.replicationLag)
	in.after(d, func() {
		atEnd()
		node.SetReplicationLag(in.replicationLag)
	})
}

// failOver replaces a node with its replica at once.
func (in *injector) failOver(node *sim.Node) {
	if !node.Down() {
		in.stats.Count(failover)
		node.Crash(sim.KeepReplicated)
		node.Restart(0)
	}
}

func (in *injector) stepClock(node *sim.Node) {
	switch in.broken {
	case clockSetForward:
		node.Step(in.random.between(in.workload.Options.Expiry/4, in.workload.MaxTTL()))
	case clockSetBack:
		node.Step(-in.random.between(10*time.Minute, 20*time.Minute))
	default:
		if left := in.maxSetBack() - in.setBack[node]; left > 0 {
			step := pick(in.random, left, in.random.between(0, left))
			in.setBack[node] += step
			node.Step(-step)
		}
	}
}

func (in *injector) changeClockRate(node *sim.Node) {
	if in.broken == clockTooFast {
		node.SetRate(1.05 + 0.15*in.random.Float64())
	} else {
		node.SetRate(1 + maxDrift*(2*in.random.Float64()-1))
	}
}
