package servers_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/observe"
)

func TestHoldersStopBeforeAPromotedReplicaGrantsTheirLocks(t *testing.T) {
	t.Parallel()
	t.Run("Sentinel", func(t *testing.T) {
		forEachClient(t, func(t *testing.T, c client) {
			g := startSentinelGroup(t, 1)
			breakReplication(t, g.replicas[0])
			raceRivalsAgainstHolders(t, c, g.endpoint(), func() { g.killPrimary(t) })
		})
	})
	for _, c := range clusterClients {
		t.Run("Cluster/"+c.name, func(t *testing.T) {
			t.Parallel()
			cluster := startReplicatedCluster(t, 3*time.Second)
			breakReplication(t, cluster.replicas[0])
			raceRivalsAgainstHolders(t, c, cluster.endpoint(), func() { redistest.Do(t, cluster.primaries[0].Kill) })
		})
	}
}

// In both cases, the old primary goes on granting locks for some seconds, until the Sentinels make it a replica.
func TestHoldersStopBeforeTheSuccessorOfALivePrimaryGrantsTheirLocks(t *testing.T) {
	t.Parallel()
	t.Run("SENTINEL FAILOVER", func(t *testing.T) {
		forEachClient(t, func(t *testing.T, c client) {
			g := startSentinelGroup(t, 1)
			breakReplication(t, g.replicas[0])
			if c.name == redigoClient.name {
				c = redigoWithSpareConnections(g.primary)
			}
			raceRivalsAgainstHolders(t, c, g.endpoint(), func() { g.requestFailover(t) })
		})
	})
	t.Run("frozen primary wakes", func(t *testing.T) {
		forEachClient(t, func(t *testing.T, c client) {
			g := startSentinelGroup(t, 1)
			breakReplication(t, g.replicas[0])
			raceRivalsAgainstHolders(t, c, g.endpoint(), func() {
				frozen := g.primary
				redistest.Do(t, frozen.Pause)
				time.Sleep(5 * time.Second) // the advised down-after-milliseconds
				g.awaitAutomaticFailover(t)
				redistest.Do(t, frozen.Resume)
			})
		})
	})
}

// redigoWithSpareConnections returns a client whose pool need not dial. redigo never hears of a failover, so a rival
// that dials can reach the new primary long before the holder does; see docs/running.md#is-your-setup-protected.
func redigoWithSpareConnections(primary *server) client {
	return client{redigoClient.name, func(t testing.TB, e endpoint) core.Scripter {
		e.MaxIdle = 16
		node := redigoClient.dial(t, e)
		primary.do(t, "CLIENT", "PAUSE", 500) // so that each call needs a connection of its own

		var calls sync.WaitGroup
		for range e.MaxIdle {
			calls.Go(func() { _, _ = node.Eval(t.Context(), "return 0", []string{"key"}, nil) })
		}
		calls.Wait()
		return node
	}}
}

// raceRivalsAgainstHolders takes a lock of each kind on the first shard, and lets another process wait for each. The
// failover must lose them all, and each lease must have ended by the time that its rival gets the lock.
func raceRivalsAgainstHolders(t *testing.T, c client, e endpoint, failOver func()) {
	var waits atomic.Int64
	opts := &redlatch.Options{Expiry: time.Hour} // so that no lease ends for another reason
	opts.Observer = countEvents(observe.Waiting, &waits)
	holder, rival := c.connect(t, opts, e), c.connect(t, opts, e)

	var rivals sync.WaitGroup
	defer rivals.Wait()
	for _, kind := range lockKinds {
		name := shardTags[0] + kind.name
		lease, lock := mustLock(t, kind.new(holder, name)), kind.new(rival, name)
		rivals.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 2*waitLimit)
			defer cancel()
			_, err := lock.Lock(ctx)
			if cause := context.Cause(lease.Context()); err != nil || !errors.Is(cause, redlatch.ErrLost) {
				t.Errorf("the rival's Lock of %s has returned %v, and the holder's cause is %v", name, err, cause)
			}
		})
	}
	eventually(t, "every rival is waiting", func() bool { return waits.Load() == int64(len(lockKinds)) })
	failOver()
}
