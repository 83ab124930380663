package servers_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/tuning"
)

// withMinReplicas returns options that require n replicas, and extend leases often.
func withMinReplicas(n int) *redlatch.Options {
	opts := frequentExtensions()
	opts.MinReplicas = n
	return opts
}

// breakReplication disconnects a replica from its primary until the returned function is called. The
// Sentinels and clients can still reach it.
func breakReplication(t *testing.T, replica *server) (restore func()) {
	t.Helper()
	replica.do(t, "CONFIG", "SET", "masterauth", "wrong")
	replica.do(t, "CLIENT", "KILL", "TYPE", "master")
	return func() { replica.do(t, "CONFIG", "SET", "masterauth", "") }
}

func TestUnacknowledgedWritesDoNotCount(t *testing.T) {
	t.Parallel()
	forEachClient(t, func(t *testing.T, c client) {
		servers := startServers(t, 2, nil)
		primary, replica := servers[0], servers[1]
		p := c.connect(t, &redlatch.Options{MinReplicas: 1, Expiry: 4 * time.Second}, primary.endpoint())
		longLived := p.Mutex("free").With(redlatch.LockOptions{TTL: time.Hour})

		mustFailTemporarily(t, longLived, "NOREPLICAS")
		eventually(t, "the grant is undone", func() bool { return !primary.hasKey(t, "free") })

		replica.follow(t, primary)
		lease := mustLock(t, redlatch.WaitForReady(p.Mutex("held")))
		if !replica.hasKey(t, "held") {
			t.Fatal("Lock returned before the replica had the lock")
		}

		breakReplication(t, replica)
		eventually(t, "the lease ends", func() bool { return lease.Context().Err() != nil })
		cause := context.Cause(lease.Context())
		if !errors.Is(cause, redlatch.ErrLost) || !mentions(cause, "NOREPLICAS") {
			t.Errorf("the lease ended with %q, want ErrLost because of NOREPLICAS", cause)
		}
	})
}

// From Redis 7.2, WAIT returns at once on a connection that has written nothing. Each call here has a new one.
func TestRepeatedRevocationWaitsForReplicas(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 2, nil)
	primary, replica := servers[0], servers[1]
	connect := func() redlatch.Locker {
		return goRedisClient.connect(t, withMinReplicas(1), primary.endpoint()).Mutex("job")
	}
	primary.do(t, "SET", "job", "holder", "EX", 3600)
	replica.follow(t, primary)
	redistest.Do(t, replica.Pause)

	for _, step := range []struct {
		name   string
		revoke func(context.Context, admin.Lock, string) error
		stored string
	}{
		{"Revoke", admin.Revoke, "revoked:holder"},
		{"a second Revoke", admin.Revoke, "revoked:holder"},
		{"RevokeNow", admin.RevokeNow, ""},
		{"a second RevokeNow", admin.RevokeNow, ""},
	} {
		if err := step.revoke(testContext(t), connect(), "holder"); !mentions(err, "NOREPLICAS") {
			t.Errorf("%s: got error %v, want NOREPLICAS", step.name, err)
		}
		if got := primary.control.Get(t.Context(), "job").Val(); got != step.stored {
			t.Errorf("after %s, the primary has %q, want %q", step.name, got, step.stored)
		}
	}
	if keys := primary.control.Keys(t.Context(), "job*").Val(); len(keys) > 0 {
		t.Errorf("the keys %q are left", keys)
	}
}

// Each WAIT keeps a pooled connection until it times out.
func TestStalledReplicaLeavesConnectionsForTheApplication(t *testing.T) {
	t.Parallel()
	const numCallers = 50
	servers := startServers(t, 2, nil)
	primary, replica := servers[0], servers[1]
	replica.follow(t, primary)

	pool := redis.NewClient(&redis.Options{Addr: primary.Addr()})
	t.Cleanup(func() { pool.Close() })
	p := newProvider(t, withMinReplicas(1), goredis.New(pool))
	var leases []*redlatch.Lease
	for i := range 10 {
		leases = append(leases, mustLock(t, redlatch.WaitForReady(p.Mutex(fmt.Sprint("held/", i)))))
	}
	awaitExtension(t, leases...) // with the release, this makes the server cache every script
	mustRelease(t, leases[0])
	breakReplication(t, replica)

	// The first slow reply raises the retransmission timeout. Until then, a brief stall of this process would
	// retransmit every batch at once, and so double the number of connections.
	mustFailTemporarily(t, p.Mutex("first"), "NOREPLICAS")

	var refused atomic.Int32
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer cancel()
	for i := range numCallers {
		callers.Go(func() {
			for ctx.Err() == nil {
				if err := tryLockAndRelease(ctx, p.Mutex(fmt.Sprint(i))); mentions(err, "NOREPLICAS") {
					refused.Add(1)
				}
			}
		})
	}

	mostBlocked := 0
	eventually(t, "the callers have been refused twice each", func() bool {
		mostBlocked = max(mostBlocked, primary.infoInt("blocked_clients"))
		return refused.Load() >= 2*numCallers
	})

	// Two batches of grants and two of extensions. On a busy machine, some may be retransmitted.
	t.Logf("WAIT blocked up to %d connections", mostBlocked)
	if mostBlocked == 0 || mostBlocked >= tuning.MaxBatchesInFlight {
		t.Errorf("want at least 1, and fewer than %d", tuning.MaxBatchesInFlight)
	}
}

// WAIT has no key, so a cluster client has to be told which server to send it to.
func TestMinReplicasWaitsOnShardThatHasLock(t *testing.T) {
	t.Parallel()
	cluster := startReplicatedCluster(t, time.Hour)
	const broken, healthy = 0, 1
	breakReplication(t, cluster.replicas[broken])

	p := goRedisClient.connect(t, withMinReplicas(1), cluster.endpoint())
	for n := range 10 {
		for shard := healthy; shard < len(shardTags); shard++ {
			mustRelease(t, mustLock(t, redlatch.WaitForReady(p.Mutex(fmt.Sprint(shardTags[shard], n)))))
		}
	}
	for n := range 3 {
		mustFailTemporarily(t, p.Mutex(fmt.Sprint(shardTags[broken], n)), "NOREPLICAS")
	}

	// The client still sends to the healthy shard, and is redirected. Its replica's answer must not count.
	m := cluster.beginMigration(t, shardTags[healthy], healthy, broken)
	m.moveKeys(t)
	m.finish(t)
	eventually(t, "the client waits on the new shard", func() bool {
		_, err := p.Mutex(shardTags[healthy]).TryLock(t.Context())
		if !isTemporary(err) {
			t.Fatalf("got error %v, want a temporary failure", err)
		}
		return mentions(err, "NOREPLICAS")
	})
}

// Checks docs/guarantees.md#with-minreplicas-a-failover-grants-no-lock-twice.
func TestMinReplicasPreventsDoubleGrantsInPlannedFailover(t *testing.T) {
	t.Parallel()
	g := startSentinelGroup(t, 1)
	lockers := newUniqueLockers(t, g)
	failOverUnderLoad(t, g, lockers)

	twiceWithoutWaiting := 0
	for _, l := range lockers {
		t.Log(l)
		switch {
		case l.minReplicas == 0:
			twiceWithoutWaiting += l.grantedTwice
		case l.grantedTwice > 0:
			t.Errorf("%s granted %d locks twice", l.client.name, l.grantedTwice)
		}
	}
	if twiceWithoutWaiting == 0 {
		t.Error("no lock was granted twice without MinReplicas, so the failover proves nothing")
	}
}

// With two replicas and MinReplicas 1, everything depends on which replica is promoted. Sentinel prefers the
// one with the most data, but only among those that it can reach and that have the same priority.
// Checks docs/guarantees.md#with-minreplicas-a-failover-grants-no-lock-twice.
func TestMinReplicasProtectsOnlyIfAcknowledgingReplicaIsPromoted(t *testing.T) {
	t.Parallel()
	for name, preferLagging := range map[string]bool{"equal priorities": false, "lagging replica preferred": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startSentinelGroup(t, 2)
			lagging := g.replicas[1]
			if preferLagging {
				lagging.do(t, "CONFIG", "SET", "replica-priority", 1)
			}
			restoreReplication := breakReplication(t, lagging)

			var leases []*redlatch.Lease
			for _, c := range allClients {
				p := c.connect(t, withMinReplicas(1), g.endpoint())
				leases = append(leases, mustLock(t, redlatch.WaitForReady(p.Mutex(c.name))))
			}
			needsBoth := goRedisClient.connect(t, withMinReplicas(2), g.endpoint())
			mustFailTemporarily(t, needsBoth.Mutex("free"), "NOREPLICAS")

			redistest.Do(t, g.primary.Kill)
			restoreReplication()
			g.awaitAutomaticFailover(t)
			if got := g.primary == lagging; got != preferLagging {
				t.Fatalf("the lagging replica was promoted: %t, want %t", got, preferLagging)
			}

			if !preferLagging {
				awaitExtension(t, leases...)
				return
			}
			for _, lease := range leases {
				if g.primary.hasKey(t, lease.Name()) {
					t.Errorf("the lagging replica has %q, although its replication was broken", lease.Name())
				}
				eventually(t, "the holder learns of the loss", func() bool {
					return errors.Is(context.Cause(lease.Context()), redlatch.ErrLost)
				})
			}
		})
	}
}
