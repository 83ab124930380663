package sim_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/tests/checker"
	"github.com/redlatch/redlatch/tests/sim"
	"github.com/redlatch/redlatch/tests/workload"
)

// The rules that a run checks by looking at the nodes.
const (
	ruleRepair = "repair"
	ruleScript = "script"
)

// A result is what one or more runs have done and found.
type result struct {
	violations  []workload.Violation
	outcomes    workload.Counts
	faults      workload.Counts
	scripts     int64
	virtualTime time.Duration // while the clients were running
}

func newResult() *result { return &result{outcomes: workload.Counts{}, faults: workload.Counts{}} }

func (r *result) add(other *result) {
	r.violations = append(r.violations, other.violations...)
	r.outcomes.Add(other.outcomes)
	r.faults.Add(other.faults)
	r.scripts += other.scripts
	r.virtualTime += other.virtualTime
}

// A run carries out one plan.
type run struct {
	*plan
	t       *testing.T
	start   time.Time
	random  chooser
	stats   *sim.Stats
	network *sim.Cluster
	load    *workload.Workload
	ledger  workload.Ledger
	alive   []process // by position
}

// A process is a client of the workload on a client of the network.
type process struct {
	*sim.Client
	application *workload.Client
}

// simulate carries out a plan in virtual time. The bubble fails the test if any goroutine is left at the end.
func simulate(t *testing.T, p *plan) (res *result) {
	synctest.Test(t, func(t *testing.T) {
		r := &run{plan: p, t: t, random: chooser{rand.New(rand.NewPCG(p.cluster.Seed, 1))}, stats: &sim.Stats{}}
		r.network = sim.New(p.cluster, r.stats)
		defer r.network.SeedLibrary()()
		res = r.execute()
	})
	return res
}

func (r *run) execute() *result {
	r.start = time.Now()
	r.load = workload.New(r.workload, r.firstPhase, r.ledger.Add)
	r.alive = make([]process, r.clients)
	for position := range r.alive {
		r.startProcess(position)
	}

	var rules checker.Rules
	switch {
	case r.healthy:
		rules = r.runWithoutFaults()
	case r.broken != nothing:
		r.injectFaults()
	default:
		r.injectFaults()
		rules = r.calmDown()
	}
	r.load.Stop()

	res := newResult()
	res.virtualTime = time.Since(r.start)
	r.checkNodes()
	res.violations, res.outcomes = r.ledger.Check(rules, r.forgetSlot)
	res.scripts = r.stats.Scripts.Load()
	for fault, n := range r.stats.AllFaults() {
		res.faults[string(fault)] = n
	}
	return res
}

// runWithoutFaults lets the clients run until leases have needed several extensions, and checks the keys' TTLs
// meanwhile. It returns the bounds on waiting.
func (r *run) runWithoutFaults() checker.Rules {
	const extensions = 7
	for range extensions {
		time.Sleep(r.workload.Options.Expiry / 3)
		for _, node := range r.network.Nodes {
			r.workload.CheckKeys(r.ledger.Add, false, node.Command)
		}
	}

	if r.firstPhase.Features&workload.LockAll != 0 {
		return checker.Rules{} // it holds some locks while it waits for others, which would count as idle time
	}
	// A lock that is left to expire is idle for its allowance for clock drift.
	return checker.Rules{Until: time.Now(), MaxIdle: 2 * second}
}

// forgetSlot exempts slots from the check if they may have been evicted.
func (r *run) forgetSlot(record *workload.Record) {
	if r.has(slotsEvicted) && r.broken == nothing {
		record.Slot = checker.NoSlot
	}
}

func (r *run) startProcess(position int) {
	client := r.network.AddClient()
	if r.slowNode != noNode {
		client.Link(r.slowNode).SetLatency(r.slowLatency/2, r.slowLatency)
	}
	if r.isCutOff(position) {
		client.Link(r.unreachableNode).Cut(true)
	}

	config := workload.ClientConfig{Name: client.String(), Seed: r.random.Uint64()}
	for i := range r.network.Nodes {
		node := client.Link(i).Adapter(position >= r.cannotPipeline, position >= r.cannotSubscribe)
		if r.wrapScript != nil {
			node = scriptRewriter{node, r.wrapScript}
		}
		config.Nodes = append(config.Nodes, node)
	}
	if r.rotatedNodes {
		first := position % len(config.Nodes)
		config.Nodes = slices.Concat(config.Nodes[first:], config.Nodes[:first])
	}
	config.NoSemaphores = r.rotatedNodes || (r.isCutOff(position) && r.unreachableNode == 0)
	config.WantsMostPermits = position == 0
	if r.mixedExpiries && position%2 == 1 {
		config.Expiry = r.workload.Options.Expiry / 2
	}

	application, err := r.load.Start(config)
	if err != nil {
		r.t.Fatal(err)
	}
	r.alive[position] = process{client, application}
}

func (p *plan) isCutOff(position int) bool {
	return position == cutOffPosition && p.unreachableNode != noNode
}

// calmDown lets the effects of the faults pass, and then runs a period without faults. It returns the bounds on
// waiting in that period.
func (r *run) calmDown() checker.Rules {
	r.load.SetPhase(r.settlingPhase())
	time.Sleep(r.settlingTime())

	rules := r.bounds()
	if r.cutOffClientNeedsSlowNode() {
		cutOff := r.alive[cutOffPosition].String()
		rules.Fairness.AppliesTo = func(a checker.Acquisition) bool { return a.Client != cutOff }
	}
	rules.From = time.Now()
	phase := r.calmPhase()
	phase.NodesWork, phase.LeasesLast = true, true
	r.load.SetPhase(phase)

	ctx, cancel := context.WithTimeout(context.Background(), r.calmTime())
	defer cancel()
	if r.checkRepair {
		r.checkRepairs(ctx)
	}
	<-ctx.Done()
	rules.Until = time.Now()
	return rules
}

func (r *run) violated(rule, format string, args ...any) {
	r.ledger.Add(workload.NewViolation(rule, format, args...))
}

// checkNodes checks what the clients have left behind. Locks and queue entries must go with the clients, and
// everything else must expire.
func (r *run) checkNodes() {
	time.Sleep(10 * second) // for the calls that are in flight
	if r.healthy {
		time.Sleep(r.workload.MaxTTL()) // without a calm period, minimum holds and fixed TTLs have yet to run out
	}
	for _, node := range r.network.Nodes {
		for _, err := range node.ScriptErrors() {
			r.violated(ruleScript, "%v: %v", node, err)
		}
		if n := node.Subscriptions(); n > 0 {
			r.violated(workload.RuleLeftovers, "%v still has %d subscriptions", node, n)
		}
		for _, key := range node.Keys() {
			role := workload.RoleOf(key)
			if r.broken == nothing && (role == workload.HoldersKey || role == workload.QueueKey) {
				r.violated(workload.RuleLeftovers, "%v still has the key %q", node, key)
			}
		}
	}

	// A node keeps a token from a faster clock until its own clock has caught up.
	drift := time.Duration(2 * maxDrift * float64(time.Since(r.start)))
	maxClockLead := 2*r.cluster.ClockSkew + r.maxSetBack() + drift
	longestTTL := max(r.workload.MaxKeyTTL(workload.StateKey), r.workload.MaxKeyTTL(workload.TombstonesKey))
	time.Sleep(2*maxClockLead + longestTTL + r.workload.MaxKeyTTL(workload.MarkKey))
	for _, node := range r.network.Nodes {
		if keys := node.Keys(); len(keys) > 0 && r.broken != clockSetBack {
			r.violated(workload.RuleLeftovers, "%v has keys that did not expire: %q", node, keys)
		}
	}
}
