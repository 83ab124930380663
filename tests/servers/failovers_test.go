package servers_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
)

var (
	numFailovers = flag.Int("failovers", 0, "how many failovers TestMeasureFailovers performs")
	numReplicas  = flag.Int("replicas", 1, "how many replicas TestMeasureFailovers uses: 1 or 2")
	killPrimary  = flag.Bool("kill", false, "make TestMeasureFailovers kill the primary each time")
)

// TestMeasureFailovers reports how many locks are granted twice with each client and each value of
// Options.MinReplicas. All of them go through the same failovers.
func TestMeasureFailovers(t *testing.T) {
	if *numFailovers == 0 {
		t.Skip("this measurement runs only with -failovers")
	}
	g := startSentinelGroup(t, *numReplicas)
	lockers := newUniqueLockers(t, g)

	completed := 0
	defer func() {
		t.Logf("after %d failovers:", completed)
		for _, l := range lockers {
			t.Log(l)
		}
	}()

	for ; completed < *numFailovers; completed++ {
		failOverUnderLoad(t, g, lockers, func() {
			if *killPrimary {
				redistest.Do(t, g.killPrimary(t).RestartEmpty)
			} else {
				g.requestFailover(t)
			}
		})
	}
}

// A uniqueLocker acquires locks with new names at a steady rate, and keeps them.
type uniqueLocker struct {
	client      client
	minReplicas int
	provider    *redlatch.Provider
	attempts    int

	mu     sync.Mutex
	leases []*redlatch.Lease // granted during the current failover

	granted, grantedTwice int
	affectedFailovers     int // in which some lock was granted twice
	lastGrant             time.Time
	lastErr               error
	longestGap            time.Duration // between two grants
}

// newUniqueLockers returns a locker for each client and each possible value of MinReplicas.
func newUniqueLockers(t *testing.T, g *sentinelGroup) (lockers []*uniqueLocker) {
	for minReplicas := range len(g.replicas) + 1 {
		for _, c := range allClients {
			p := c.connect(t, &redlatch.Options{MinReplicas: minReplicas, Expiry: time.Hour}, g.endpoint())
			lockers = append(lockers, &uniqueLocker{client: c, minReplicas: minReplicas, provider: p})
		}
	}
	return lockers
}

func (l *uniqueLocker) String() string {
	return fmt.Sprintf(
		"%-9s MinReplicas=%d: %6d attempts, %6d granted, %5d granted twice in %2d failovers, longest gap %v",
		l.client.name, l.minReplicas, l.attempts, l.granted, l.grantedTwice, l.affectedFailovers,
		l.longestGap.Round(100*time.Millisecond))
}

// run makes 20 attempts a second, however long each takes, until ctx ends.
func (l *uniqueLocker) run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for ticks := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-ticks {
		l.attempts++
		mutex := l.provider.Mutex(fmt.Sprint(l.client.name, "/", l.minReplicas, "/", l.attempts))
		calls.Go(func() {
			l.record(mutex.TryLock(ctx))
		})
	}
}

func (l *uniqueLocker) record(lease *redlatch.Lease, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.lastErr = err
		return
	}

	if len(l.leases) > 0 {
		l.longestGap = max(l.longestGap, time.Since(l.lastGrant))
	}
	l.leases = append(l.leases, lease)
	l.lastGrant = time.Now()
	l.granted++
}

func (l *uniqueLocker) awaitGrant(t *testing.T) {
	t.Helper()
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		l.mu.Lock()
		lastGrant, lastErr := l.lastGrant, l.lastErr
		l.mu.Unlock()

		if lastGrant.After(start) {
			return
		}
		if time.Since(start) > waitLimit {
			t.Fatalf("%s with MinReplicas=%d gets no lock: %v", l.client.name, l.minReplicas, lastErr)
		}
	}
}

// countDoubleGrants lets rival try each lock that the locker holds, and then releases them.
func (l *uniqueLocker) countDoubleGrants(t *testing.T, rival *redlatch.Provider) {
	t.Helper()
	before := l.grantedTwice
	for _, lease := range l.leases {
		err := tryLockAndRelease(t.Context(), rival.Mutex(lease.Name()))
		if err != nil && !errors.Is(err, redlatch.ErrNotAcquired) {
			t.Error(err)
		}
		if err == nil { // even if the holder has noticed the loss by now
			l.grantedTwice++
		}
		_ = lease.Release(t.Context()) // ErrLost if it was granted twice
	}

	l.leases = nil
	if l.grantedTwice > before {
		l.affectedFailovers++
	}
}

// failOverUnderLoad runs the lockers from before the failover until the old primary has become a replica, and
// then updates their counts.
func failOverUnderLoad(t *testing.T, g *sentinelGroup, lockers []*uniqueLocker, failOver func()) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var running sync.WaitGroup
	for _, l := range lockers {
		running.Go(func() { l.run(ctx) })
	}
	awaitGrants := func() {
		for _, l := range lockers {
			l.awaitGrant(t)
		}
	}

	awaitGrants()
	failOver()
	g.awaitReplicas(t)
	awaitGrants()
	stop()
	running.Wait()

	rival := goRedisClient.connect(t, nil, g.primary.endpoint())
	for _, l := range lockers {
		running.Go(func() { l.countDoubleGrants(t, rival) })
	}
	running.Wait()
}

// BenchmarkMinReplicas measures a TryLock and its Release on a primary with two replicas. With one caller,
// the time per operation is the latency; with 64, it is the inverse of the throughput.
func BenchmarkMinReplicas(b *testing.B) {
	servers := startServers(b, 3, nil)
	for _, replica := range servers[1:] {
		replica.follow(b, servers[0])
	}

	for _, c := range allClients {
		for _, callers := range []int{1, 64} {
			for minReplicas := range len(servers) {
				name := fmt.Sprintf("client=%s/callers=%d/MinReplicas=%d", c.name, callers, minReplicas)
				b.Run(name, func(b *testing.B) {
					p := c.connect(b, &redlatch.Options{MinReplicas: minReplicas}, servers[0].endpoint())
					benchmarkCallers(b, p, callers)
				})
			}
		}
	}
}

func benchmarkCallers(b *testing.B, p *redlatch.Provider, callers int) {
	var started atomic.Int64
	var wg sync.WaitGroup
	b.ResetTimer()
	for i := range callers {
		mutex := p.Mutex(fmt.Sprint(b.Name(), "/", i))
		wg.Go(func() {
			for started.Add(1) <= int64(b.N) {
				if err := tryLockAndRelease(b.Context(), mutex); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "locks/s")
}
