package sim_test

// This simulation checks the promise of the grace period. One process holds some locks, and a rival keeps trying to
// take them, while their server restarts or is replaced (graceevents_test.go). Each seed stays within the promise's
// conditions, except that outside a Cluster, the rival may miss a failover after which the old primary is out of reach.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/tests/sim"
	"github.com/redlatch/redlatch/tests/workload"
)

// What a run counts, besides its events.
const (
	countLost      = "leases lost"
	countTakenOver = "lost locks granted to the rival"
	countRefused   = "calls refused in a grace period"

	countDialedInStall = "stalls in which a check dialed"
)

// Checks docs/guarantees.md#a-holder-stops-within-the-grace-period.
func TestGracePeriodKeepsItsPromise(t *testing.T) {
	const defaultRuns = 200
	useOneProcessor(t)
	log := openLog(t)
	start, total, failedRuns := time.Now(), newResult(), 0

	seed := *firstSeed
	for ; !isFinished(seed-*firstSeed, defaultRuns, total); seed++ {
		config := sim.Config{Seed: seed, Nodes: firstReplica + maxEvents}
		if log != nil {
			config.Log = log
		}
		synctest.Test(t, func(*testing.T) {
			r := newGraceRun(config)
			r.execute()
			total.add(r.result)
			if len(r.violations) > 0 {
				failedRuns++
				t.Errorf("%v\nTo repeat this run, use -seed %d -runs 1. Its story:\n\t%s",
					r.violations[0], seed, strings.Join(r.story, "\n\t"))
			}
		})
	}

	fmt.Printf("seeds %d to %d: %d failed; %.1f virtual hours in %v\n%v\n", *firstSeed, seed-1, failedRuns,
		total.virtualTime.Hours(), time.Since(start).Round(second), total.outcomes)

	expected := []string{countLost, countTakenOver, countRefused, countDialedInStall}
	for _, e := range events {
		expected = append(expected, e.name)
	}
	if missing := total.outcomes.Missing(expected); seed-*firstSeed >= defaultRuns && len(missing) > 0 {
		t.Errorf("these never happened: %q", missing)
	}
}

// A graceRun carries out one seed.
type graceRun struct {
	random    chooser // only for the goroutine that calls execute
	network   *sim.Cluster
	isCluster bool // then otherShard has half of the keys, and nothing happens to it

	holder, rival *graceProcess
	primary       *sim.Node
	replicas      []*sim.Node // those that have not been used yet
	newLocks      int         // how often takeNewLock has been called

	ctx        context.Context // ends when the processes are to stop
	background sync.WaitGroup

	mu sync.Mutex
	*result
	story    []string
	leases   map[string]*redlatch.Lease // the holder's latest, by name
	replaced map[*sim.Node]bool         // the primaries that have a successor
}

func newGraceRun(config sim.Config) *graceRun {
	random := chooser{rand.New(rand.NewPCG(config.Seed, 2))}
	config.MaxLatency = pick(random, ms, maxRoundTrip/2)
	r := &graceRun{
		random: random, network: sim.New(config, &sim.Stats{}), isCluster: random.chance(0.3),
		result: newResult(), leases: map[string]*redlatch.Lease{}, replaced: map[*sim.Node]bool{},
	}
	r.primary, r.replicas = r.network.Nodes[firstPrimary], r.network.Nodes[firstReplica:]
	if r.isCluster {
		r.note("the servers are a Cluster")
		for _, n := range r.network.Nodes {
			n.JoinCluster()
		}
	}
	return r
}

func (r *graceRun) execute() {
	defer r.network.SeedLibrary()()
	start := time.Now()
	time.Sleep(time.Minute) // no server counts as just started
	r.holder = r.newProcess("holder", 3, maxPoolSize, maxPoolSize)
	r.rival = r.newProcess("rival", 0, 1, 3, maxPoolSize)
	time.Sleep(second) // an uptime is not precise enough to tell that a shard has restarted before then

	var stop context.CancelFunc
	r.ctx, stop = context.WithCancel(context.Background())
	count, eventCount := r.random.IntN(3), 1+r.random.IntN(maxEvents)
	if hasMany := r.random.chance(0.03); hasMany { // such a holder needs time to check them all between two events
		count, eventCount = 4*tuning.MaxChecksPerInterval, 1
	}
	r.startWork(count)
	r.takeBriefly(r.rival, r.rival.Mutex(r.newLockName()), false)
	for range eventCount {
		r.causeEvent()
	}
	time.Sleep(tuning.GracePeriodAfterGap + 2*second)

	stop()
	r.background.Wait()
	_, _ = r.holder.Close(), r.rival.Close() // a release may have failed
	r.virtualTime = time.Since(start) - time.Minute
	r.network.Heal()
	time.Sleep(time.Minute) // for the calls that are in flight
}

// startWork lets the processes compete for count locks. They also use some that no one else wants.
func (r *graceRun) startWork(count int) {
	otherCallers, rivalPause := pick(r.random, 0, 0, 1, tuning.MaxBatchesInFlight), pick(r.random, second, 8*second)
	r.note("%d locks, %d other callers in the holder, pauses of up to %v in the rival", count, otherCallers, rivalPause)

	for i := range otherCallers {
		r.keepTaking(r.holder, r.holder.Mutex(nameOn(firstPrimary, "holder"+strconv.Itoa(i))), false, 3*second)
	}
	r.keepTaking(r.rival, r.rival.Mutex(nameOn(firstPrimary, "rival")), false, rivalPause)
	if r.isCluster {
		r.keepTaking(r.rival, r.rival.Mutex(nameOn(otherShard, "rival")), false, rivalPause)
	}

	for i := range count {
		name, newLock := nameOn(firstPrimary, strconv.Itoa(i)), pick(r.random, lockKinds...)
		holdTime := pick(r.random, 2*second, time.Hour, time.Hour)
		r.repeat(second, func() { r.hold(newLock(r.holder.Provider, name), holdTime) })
		if isContested := i < 2; isContested {
			r.keepTaking(r.rival, newLock(r.rival.Provider, name), r.random.chance(0.3), rivalPause)
		}
	}
}

func (r *graceRun) keepTaking(p *graceProcess, lock redlatch.Locker, waits bool, maxPause time.Duration) {
	r.repeat(maxPause, func() { r.takeBriefly(p, lock, waits) })
}

// repeat calls step in the background, with random pauses in between.
func (r *graceRun) repeat(maxPause time.Duration, step func()) {
	random := chooser{rand.New(rand.NewPCG(r.random.Uint64(), 0))}
	r.background.Go(func() {
		for ok := true; ok; ok = backoff.Sleep(r.ctx, random.between(0, maxPause)) {
			step()
		}
	})
}

// takeNewLock lets the holder take another lock. It comes just before a change of servers, which is the worst time.
func (r *graceRun) takeNewLock() {
	r.newLocks++
	lock := r.holder.Mutex(r.newLockName())
	r.background.Go(func() { r.hold(lock, 20*second) })
	time.Sleep(r.random.between(50*ms, second))
}

// contestNewLock usually lets the rival wait for that lock. It comes just after the change.
func (r *graceRun) contestNewLock() {
	if lock := r.rival.Mutex(r.newLockName()); r.random.chance(0.7) {
		r.note("the rival waits for %s", lock.Name())
		r.background.Go(func() { r.takeBriefly(r.rival, lock, true) })
	}
}

func (r *graceRun) newLockName() string {
	return fmt.Sprintf("{%s}%d", nameOn(firstPrimary, "new"), r.newLocks)
}

var lockKinds = []func(p *redlatch.Provider, name string) redlatch.Locker{
	func(p *redlatch.Provider, name string) redlatch.Locker { return p.Mutex(name) },
	func(p *redlatch.Provider, name string) redlatch.Locker { return p.RWMutex(name) },
	func(p *redlatch.Provider, name string) redlatch.Locker { return p.Semaphore(name, 1).LockerN(1) },
}

// hold lets the holder keep a lock for the given time, or until it is lost.
func (r *graceRun) hold(lock redlatch.Locker, holdTime time.Duration) {
	lease, err := lock.Lock(r.ctx)
	if err != nil {
		return
	}
	r.mu.Lock()
	r.leases[lock.Name()] = lease
	r.mu.Unlock()

	select {
	case <-time.After(holdTime):
	case <-r.ctx.Done():
	case <-lease.Context().Done():
		r.count(countLost)
	}
	_ = lease.Release(context.Background())
}

// takeBriefly acquires a lock and releases it at once. It checks both halves of the promise.
func (r *graceRun) takeBriefly(p *graceProcess, lock redlatch.Locker, waits bool) {
	acquire := lock.TryLock
	if waits {
		acquire = lock.Lock
	}
	lease, err := acquire(r.ctx)
	if err != nil {
		if r.ctx.Err() == nil && strings.Contains(err.Error(), "RESTARTED") {
			r.count(countRefused)
			p.checkRefusal(lock.Name(), err)
		}
		return
	}

	r.mu.Lock()
	held := r.leases[lease.Name()]
	delete(r.leases, lease.Name())
	r.mu.Unlock()
	switch {
	case held == nil || p.hasBeenIdle():
	case held.Context().Err() == nil:
		r.violated("two holders", "the rival has got %s, and the holder's context has not ended", lease.Name())
	case errors.Is(context.Cause(held.Context()), redlatch.ErrLost):
		r.count(countTakenOver)
	}
	_ = lease.Release(context.Background())
}

func (r *graceRun) count(outcome string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outcomes[outcome]++
}

func (r *graceRun) violated(rule, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.violations = append(r.violations, *workload.NewViolation(rule, format, args...).Violation)
}

// note adds a line to the story that is printed if the run fails.
func (r *graceRun) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.story = append(r.story, time.Now().UTC().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}
