package servers_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/keys"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/tests/clients"
)

// A cluster is a Redis Cluster with three shards.
type cluster struct {
	primaries []*server
	replicas  []*server // empty, or one for each primary
}

// startCluster starts a cluster that considers a server dead after nodeTimeout.
func startCluster(t *testing.T, nodeTimeout time.Duration) *cluster {
	t.Helper()
	return startClusterOf(t, "", nodeTimeout)
}

// startClusterOf is like startCluster for the given image. An empty one selects the default.
func startClusterOf(t *testing.T, image redistest.Image, nodeTimeout time.Duration) *cluster {
	t.Helper()
	args := []string{"--cluster-node-timeout", fmt.Sprint(nodeTimeout.Milliseconds())}
	config := &redistest.Config{Image: image, Args: args}
	c := &cluster{primaries: controlServers(t, redistest.StartCluster(t, config))}
	c.awaitAgreement(t)
	return c
}

// startReplicatedCluster is like startCluster, and gives each primary a replica.
func startReplicatedCluster(t *testing.T, nodeTimeout time.Duration) *cluster {
	t.Helper()
	return startReplicatedClusterOf(t, "", nodeTimeout)
}

// startClusterForPlannedFailover starts a replicated cluster that does not fail over by itself.
func startClusterForPlannedFailover(t *testing.T) *cluster {
	t.Helper()

	// On a busy machine, Redis 8.0.2 sometimes hangs when it has stepped down, after logging "Ignore stale message".
	var image redistest.Image
	if slices.Contains(redistest.Images(t), redistest.Valkey81) {
		image = redistest.Valkey81
	}
	return startReplicatedClusterOf(t, image, waitLimit)
}

func startReplicatedClusterOf(t *testing.T, image redistest.Image, nodeTimeout time.Duration) *cluster {
	t.Helper()
	c := startClusterOf(t, image, nodeTimeout)
	var nodes []*redistest.Server
	for _, primary := range c.primaries {
		nodes = append(nodes, primary.Server)
	}
	for _, primary := range c.primaries {
		nodes = append(nodes, redistest.AddReplica(t, primary.Server, nodes))
	}

	c.replicas = controlServers(t, nodes[len(c.primaries):])
	for i, replica := range c.replicas {
		replica.awaitReplicationFrom(t, c.primaries[i])
	}
	c.awaitAgreement(t)
	return c
}

// awaitAgreement waits until every server is connected to every other and knows its role. A cluster serves
// requests before that, but cannot yet forward messages or fail over.
func (c *cluster) awaitAgreement(t *testing.T) {
	t.Helper()
	all := slices.Concat(c.primaries, c.replicas)
	for _, s := range all {
		eventually(t, s.Addr()+" knows the whole cluster", func() bool {
			nodes := s.control.ClusterNodes(t.Context()).Val()
			isConnected := strings.Count(nodes, " connected") == len(all)
			knowsRoles := strings.Count(nodes, "slave ") == len(c.replicas)
			knowsWhoseReplicas := !strings.Contains(nodes, "slave - ") // until then, it ignores their requests to fail over
			isServing := strings.Contains(s.control.ClusterInfo(t.Context()).Val(), "cluster_state:ok")
			return isConnected && knowsRoles && knowsWhoseReplicas && isServing
		})
	}
}

func (s *server) clusterID(t *testing.T) string { return s.do(t, "CLUSTER", "MYID").(string) }

func (c *cluster) endpoint() endpoint {
	e := endpoint{IsCluster: true}
	for _, s := range c.primaries {
		e.Addrs = append(e.Addrs, s.Addr())
	}
	return e
}

// shardTags has, for each shard of a new cluster, a hash tag that the shard serves.
var shardTags = []string{"{b}", "{c}", "{a}"}

// A migration moves one slot between two primaries, in the same steps as redis-cli.
type migration struct {
	cluster  *cluster
	slot     int
	from, to *server
}

func (c *cluster) beginMigration(t *testing.T, tag string, from, to int) *migration {
	t.Helper()
	m := &migration{cluster: c, slot: int(keys.Slot(tag)), from: c.primaries[from], to: c.primaries[to]}
	m.to.do(t, "CLUSTER", "SETSLOT", m.slot, "IMPORTING", m.from.clusterID(t))
	m.from.do(t, "CLUSTER", "SETSLOT", m.slot, "MIGRATING", m.to.clusterID(t))
	return m
}

// moveKeys moves the keys one by one, so that the keys of a lock are split for a while, and returns how
// many there were.
func (m *migration) moveKeys(t *testing.T) (moved int) {
	t.Helper()
	for ; ; moved++ {
		next := m.from.do(t, "CLUSTER", "GETKEYSINSLOT", m.slot, 1).([]any)
		if len(next) == 0 {
			return moved
		}
		m.from.do(t, "MIGRATE", "127.0.0.1", m.to.port(), next[0], 0, waitLimit.Milliseconds())
	}
}

func (m *migration) finish(t *testing.T) {
	t.Helper()
	for _, s := range append([]*server{m.to, m.from}, m.cluster.primaries...) {
		s.do(t, "CLUSTER", "SETSLOT", m.slot, "NODE", m.to.clusterID(t))
	}
}

// namesWithBraces covers the ways in which a name can interfere with hash tags.
var namesWithBraces = []string{"plain", "{tag}name", "open{", "close}", "{}empty", "}{reversed}", ""}

func TestClusterAcceptsAnyName(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, time.Hour)
	for _, c := range clusterClients {
		t.Run(c.name, func(t *testing.T) {
			p := c.connect(t, nil, cluster.endpoint())
			for _, kind := range lockKinds {
				var locks []redlatch.Locker
				for _, name := range namesWithBraces {
					locks = append(locks, kind.new(p, name))
				}
				all, err := redlatch.LockAll(testContext(t), locks...)
				want.NoError(t, err)
				for _, lock := range locks {
					mustBeRefused(t, lock)
				}
				mustRelease(t, all)
			}
		})
	}
}

// A client subscribes on one server, but a lock's notifications are published on the server that has the lock.
func TestEveryShardNotifiesWaiters(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, time.Hour)
	for _, c := range clusterClients {
		t.Run(c.name, func(t *testing.T) {
			holder, other := c.connect(t, nil, cluster.endpoint()), connectSubscribed(t, c, cluster.endpoint())
			for shard, tag := range shardTags {
				name := tag + c.name
				lease := mustLock(t, holder.Mutex(name))
				if !cluster.primaries[shard].hasKey(t, name) {
					t.Fatalf("shard %d does not have %q", shard, name)
				}

				w := startWaiter(t, other.Mutex(name))
				awaitWaiters(t, holder.Mutex(name), 1)
				mustRelease(t, lease)
				mustRelease(t, w.mustAcquire(t))
			}
		})
	}
}

// go-redis would keep sending to the dead primary for a minute, which is longer than a lease lasts.
func TestLeasesSurviveKilledClusterPrimary(t *testing.T) {
	t.Parallel()
	cluster := startReplicatedCluster(t, 3*time.Second)
	primary, replica, tag := cluster.primaries[0], cluster.replicas[0], shardTags[0]

	var holders []*holder
	var waiters []*waiter
	for _, c := range clusterClients {
		p := c.connect(t, frequentExtensions(), cluster.endpoint())
		holders = append(holders, holdEveryKind(t, p, tag+c.name))
		waiters = append(waiters, c.startQueuedWaiter(t, redlatch.Options{}, cluster.endpoint(), tag+c.name+"/mutex"))
	}
	replica.awaitReplicationFrom(t, primary)

	redistest.Do(t, primary.Kill)
	eventually(t, "the replica is promoted", func() bool { return replica.info("role") == "master" })

	rival := goRedisClient.connect(t, nil, endpoint{Addrs: []string{replica.Addr()}, IsCluster: true})
	for _, h := range holders {
		h.mustStillHold(t, rival)
	}
	mustAllBeWaiting(t, waiters)
	for _, h := range holders {
		h.mustRelease(t)
	}
	mustTakeTurns(t, waiters)
}

// A former primary runs the scripts of a client that may read from replicas, instead of redirecting them. Only the
// locks use these clients.
func TestLeasesSurvivePlannedFailoverWithReadsFromReplicas(t *testing.T) {
	t.Parallel()
	cluster := startClusterForPlannedFailover(t)
	primary, replica, tag := cluster.primaries[0], cluster.replicas[0], shardTags[0]
	if strings.HasPrefix(primary.info("redis_version"), "6.") {
		t.Skip("on Redis 6, these clients need ShardsRefreshInterval")
	}
	e := cluster.endpoint()
	e.ReadsFromReplicas = true

	var holders []*holder
	for _, name := range []string{clients.Rueidis, clients.ValkeyGo} {
		holders = append(holders, holdEveryKind(t, defaultClient(name).connect(t, frequentExtensions(), e), tag+name))
	}
	replica.awaitReplicationFrom(t, primary)
	replica.do(t, "CLUSTER", "FAILOVER")
	eventually(t, "the primary has stepped down", func() bool { return primary.info("role") == "slave" })

	rival := goRedisClient.connect(t, nil, endpoint{Addrs: []string{replica.Addr()}, IsCluster: true})
	for _, h := range holders {
		h.mustStillHold(t, rival)
		h.mustRelease(t)
	}

	evalStats := primary.control.InfoMap(t.Context(), "commandstats").Item("Commandstats", "cmdstat_eval")
	if evalStats == "" || strings.Contains(evalStats, "rejected_calls=0") {
		t.Error("the former primary has redirected no probe")
	}
}

func TestHungShardDoesNotAffectOthers(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, time.Hour)
	hungTag, healthyTags := shardTags[0], shardTags[1:]

	// Calls to the hung shard do not time out. A call that queued behind them would miss its own deadline.
	opts := frequentExtensions()
	opts.Timeout = 2 * waitLimit
	const deadline = 4 * time.Second

	providers := map[string]*redlatch.Provider{}
	var healthy []*redlatch.Lease
	for _, c := range clusterClients {
		p := c.connect(t, opts, cluster.endpoint())
		providers[c.name] = p
		lockEachKind(t, p, hungTag+c.name) // so that extensions hang too
		healthy = append(healthy, lockEachKind(t, p, healthyTags[0]+c.name)...)
	}

	redistest.Do(t, cluster.primaries[0].Pause)
	var wg sync.WaitGroup
	for name, p := range providers {
		wg.Go(func() {
			for i := range 200 { // more than may be in flight at once
				hungCtx, cancelHung := context.WithCancel(t.Context())
				defer cancelHung()
				go func() { _, _ = p.Mutex(fmt.Sprint(hungTag, name, i)).TryLock(hungCtx) }()

				ctx, cancel := context.WithTimeout(t.Context(), deadline)
				err := tryLockAndRelease(ctx, p.Mutex(fmt.Sprint(healthyTags[i%2], name, i)))
				cancel()
				if err != nil {
					t.Errorf("%s: %v", name, err)
					return
				}
			}
		})
	}
	wg.Wait()
	awaitExtension(t, healthy...)

	// The node as a whole is still answering, since those leases are extended four times a second.
	for name, p := range providers {
		wg.Go(func() {
			_, err := redlatch.Within(p.Mutex(hungTag+name), deadline).Lock(t.Context())
			if !errors.Is(err, context.DeadlineExceeded) || !isTemporary(err) {
				t.Errorf("%s: got error %v for the hung shard, want DeadlineExceeded and a NodeError", name, err)
			}
		})
	}
	wg.Wait()

	redistest.Do(t, cluster.primaries[0].Resume)
	for name, p := range providers {
		mustRelease(t, mustLock(t, redlatch.WaitForReady(p.Mutex(hungTag+name))))
	}
}

// While a slot is being migrated, a server rejects any call that names both existing and missing keys.
func TestLeasesAreExtendedDuringSlotMigration(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, time.Hour)
	tag := shardTags[0]
	var leases []*redlatch.Lease
	for _, c := range clusterClients {
		holder := c.connect(t, frequentExtensions(), cluster.endpoint())
		leases = append(leases, lockEachKind(t, holder, tag+c.name)...)
	}

	// Extend and Renew name more keys than an automatic extension does.
	var extenders []func() error
	for _, c := range clusterClients {
		p, name := c.connect(t, nil, cluster.endpoint()), tag+c.name+"/fixed/"
		opts := redlatch.LockOptions{TTL: holderTTL}
		for _, lock := range []redlatch.Locker{
			p.Mutex(name + "mutex").With(opts),
			p.RWMutex(name + "reader").With(opts).RLocker(),
			p.Semaphore(name+"permits", 2).With(opts).LockerN(2),
		} {
			lease := mustLock(t, lock)
			extenders = append(extenders, func() error { return lease.Extend(testContext(t), holderTTL) })
		}

		owned := p.OwnedLock(name + "owned")
		if _, err := owned.Acquire(testContext(t), holderOwner, holderTTL, nil); err != nil {
			t.Fatal(err)
		}
		extenders = append(extenders, func() error {
			_, err := owned.Renew(testContext(t), holderOwner, holderTTL)
			return err
		})
	}
	mustExtend := func() {
		t.Helper()
		for _, extend := range extenders {
			want.NoError(t, extend())
		}
	}

	m := cluster.beginMigration(t, tag, 0, 1)
	mustExtend()
	var waiters []*waiter
	for _, c := range clusterClients {
		mutex := c.connect(t, nil, cluster.endpoint()).Mutex(tag + c.name + "/free")
		mustFailTemporarily(t, mutex, "TRYAGAIN")
		waiters = append(waiters, startWaiter(t, mutex))
	}
	awaitExtension(t, leases...)
	mustAllBeWaiting(t, waiters)

	if moved := m.moveKeys(t); moved < len(leases) {
		t.Fatalf("only %d keys were in the slot", moved)
	}
	awaitExtension(t, leases...)
	mustExtend()

	m.finish(t)
	awaitExtension(t, leases...)
	mustRelease(t, leases...)
	mustTakeTurns(t, waiters)
}

func TestLocksExcludeEachOtherDuringResharding(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, time.Hour)
	tag := shardTags[0]
	load := startLoad(t, tag, clusterClients, cluster.endpoint())

	for from := range cluster.primaries {
		m := cluster.beginMigration(t, tag, from, (from+1)%len(cluster.primaries))
		time.Sleep(100 * time.Millisecond)
		if m.moveKeys(t) == 0 {
			t.Fatal("no key was in the slot")
		}
		m.finish(t)
		load.awaitProgress(t)
	}

	// Lock waits for the migration. Release does not, but is retried in the background.
	for _, err := range load.stop(t) {
		if !isTemporary(err) || !strings.Contains(err.Error(), "release not confirmed") {
			t.Error(err)
		}
	}
}
