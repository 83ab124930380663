package servers_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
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

// raceRivalsAgainstHolders takes a lock of each kind on the first shard, and lets another process wait for each. The
// failover must lose them all, and each lease must have ended by the time that its rival gets the lock.
func raceRivalsAgainstHolders(t *testing.T, c client, e endpoint, failOver func()) {
	opts := &redlatch.Options{Expiry: time.Hour} // so that no lease ends for another reason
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
		awaitWaiters(t, lock, 1)
	}
	failOver()
}
