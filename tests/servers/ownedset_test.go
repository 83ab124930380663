package servers_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/owned"
)

func ownedSet(p *redlatch.Provider, names ...string) *owned.Set {
	var locks []*owned.Lock
	for _, name := range names {
		locks = append(locks, p.OwnedLock(name))
	}
	return owned.All(locks...)
}

// One process of each client waits for a set that spans all the shards, and another process renews and releases it.
func TestOwnedSetSpansTheShardsOfACluster(t *testing.T) {
	t.Parallel()
	ctx, cluster := testContext(t), startCluster(t, time.Hour)
	other := goRedisClient.connect(t, nil, cluster.endpoint())
	taken := other.OwnedLock(shardTags[1])
	if _, err := taken.TryAcquire(ctx, "first", time.Minute, nil); err != nil {
		t.Fatal(err)
	}

	var holders atomic.Int64
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, c := range clusterClients {
		names := slices.Concat(shardTags[i:], shardTags[:i])
		set, owner := ownedSet(c.connect(t, nil, cluster.endpoint()), names...), fmt.Sprint("owner-", i)
		wg.Go(func() {
			if _, err := set.Acquire(ctx, owner, time.Minute, nil); err != nil {
				t.Errorf("%s: %v", c.name, err)
				return
			}
			if holders.Add(1) > 1 {
				t.Errorf("%s shares the set", c.name)
			}
			for shard, primary := range cluster.primaries {
				if !primary.hasKey(t, shardTags[shard]) {
					t.Errorf("%s: shard %d does not have its lock", c.name, shard)
				}
			}

			_, err := ownedSet(other, names...).Renew(ctx, owner, time.Minute)
			holders.Add(-1)
			if err := errors.Join(err, ownedSet(other, names...).Release(ctx, owner)); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		})
	}

	awaitWaiters(t, other.Mutex(taken.Name()), len(clusterClients))
	if err := taken.Release(ctx, "first"); err != nil {
		t.Error(err)
	}
}
