package servers_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
)

// A uniqueLocker acquires locks with new names at a steady rate, and keeps them.
type uniqueLocker struct {
	client      client
	minReplicas int
	provider    *redlatch.Provider
	attempts    int

	mu           sync.Mutex
	leases       []*redlatch.Lease
	grantedTwice int
	lastGrant    time.Time
	lastErr      error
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
	return fmt.Sprintf("%-9s MinReplicas=%d: %6d attempts, %6d granted, %5d granted twice",
		l.client.name, l.minReplicas, l.attempts, len(l.leases), l.grantedTwice)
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

	l.leases = append(l.leases, lease)
	l.lastGrant = time.Now()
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
}

// failOverUnderLoad runs the lockers from before a planned failover until the old primary has become a replica, and
// then updates their counts.
func failOverUnderLoad(t *testing.T, g *sentinelGroup, lockers []*uniqueLocker) {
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
	g.requestFailover(t)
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
