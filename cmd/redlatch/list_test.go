//go:build unix

package main

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/keys"
)

// A testCluster has one owned lock on each of its three shards.
type testCluster struct {
	*shell
	servers []*redistest.Server
	shards  []*redis.Client
}

var lockOfShard = []string{"{b}job", "{c}job", "{a}job"}

func startTestCluster(t *testing.T) *testCluster {
	c := &testCluster{shell: newShell(t, 0), servers: redistest.StartCluster(t, nil)}
	c.shell = c.withNodes("redis+cluster://" + c.servers[0].Addr())
	for i, server := range c.servers {
		c.shards = append(c.shards, newClient(t, server.Addr()))
		c.run(`redlatch lock "$1" --owner me --ttl 1h`, lockOfShard[i]).expect(0)
	}
	return c
}

// startSpare returns a server that is in no cluster, as after redis-cli --cluster del-node.
func startSpare(t *testing.T) (*redistest.Server, *redis.Client) {
	servers := redistest.StartCluster(t, nil)
	redistest.Do(t, servers[1].Kill)
	redistest.Do(t, servers[2].Kill)
	spare := newClient(t, servers[0].Addr())
	check(t, spare.ClusterResetSoft(t.Context()).Err())
	return servers[0], spare
}

// join adds a primary without slots.
func (c *testCluster) join(spare *redis.Client) {
	host, port, _ := net.SplitHostPort(spare.Options().Addr)
	for _, shard := range c.shards {
		check(c.t, shard.ClusterMeet(c.t.Context(), host, port).Err())
	}

	for _, server := range append(c.shards, spare) {
		isReady := func() bool {
			return strings.Count(server.ClusterNodes(c.t.Context()).Val(), "master") == len(c.shards)+1 &&
				strings.Contains(server.ClusterInfo(c.t.Context()).Val(), "cluster_state:ok")
		}
		if !poll(isReady) {
			c.t.Fatalf("the server has not joined:\n%s", server.ClusterNodes(c.t.Context()))
		}
	}
}

// setSlot tells server that the slot with the given state, such as MIGRATING, involves peer.
func (c *testCluster) setSlot(server *redis.Client, slot int, state string, peer *redis.Client) {
	c.t.Helper()
	id, err := peer.Do(c.t.Context(), "CLUSTER", "MYID").Text()
	check(c.t, err)
	check(c.t, server.Do(c.t.Context(), "CLUSTER", "SETSLOT", slot, state, id).Err())
}

// startMigration moves the first shard's lock to target, but does not hand over its slot.
func (c *testCluster) startMigration(target *redis.Client) (slot int) {
	ctx, source := c.t.Context(), c.shards[0]
	slot = int(source.ClusterKeySlot(ctx, lockOfShard[0]).Val())
	c.setSlot(target, slot, "IMPORTING", source)
	c.setSlot(source, slot, "MIGRATING", target)

	host, port, _ := net.SplitHostPort(target.Options().Addr)
	for _, key := range source.ClusterGetKeysInSlot(ctx, slot, 100).Val() {
		check(c.t, source.Migrate(ctx, host, port, key, 0, waitLimit).Err())
	}
	if target.DBSize(ctx).Val() == 0 || source.DBSize(ctx).Val() != 0 {
		c.t.Fatal("the lock has not moved")
	}
	return slot
}

func TestListFailsOnAServerThatHasLeftItsCluster(t *testing.T) {
	sh := newShell(t, 0)
	server, spare := startSpare(t)
	sh = sh.withNodes("redis+cluster://" + server.Addr())
	sh.run(`redlatch ls`).expect(69, "only 0 of", "check that every address")

	// Its slot map is partial, as it is for a moment while it joins.
	check(t, spare.ClusterAddSlots(t.Context(), 0).Err())
	sh.run(`redlatch ls`).expect(69, "only 1 of")
}

func TestListFailsIfAPrimaryHasLostItsFilesOrIsDown(t *testing.T) {
	c := startTestCluster(t)
	redistest.Do(t, c.servers[1].RestartEmpty)
	c.run(`redlatch ls none`).expect(69, "could scan only")

	redistest.Do(t, c.servers[1].Kill)
	c.run(`redlatch ls none`).expect(69, "could scan only", "redis-cli --cluster check")
}

func TestListSkipsAFailedPrimaryWithoutSlots(t *testing.T) {
	c := startTestCluster(t)
	server, spare := startSpare(t)
	c.join(spare)
	redistest.Do(t, server.Kill)
	c.run(`redlatch ls`).expect(0, lockOfShard...)
}

func TestListCoversAMigrationInASecondPass(t *testing.T) {
	c := startTestCluster(t)
	slot := c.startMigration(c.shards[1])

	// The lock is found, but cannot be read while only some of its keys exist on the target.
	c.run(`redlatch ls '{c}*'`).expect(0, lockOfShard[1])
	c.run(`redlatch ls`).expect(69, lockOfShard[0])

	// Without the target's claim, nothing shows where the slot's keys have gone.
	check(t, c.shards[1].Do(t.Context(), "CLUSTER", "SETSLOT", slot, "STABLE").Err())
	c.run(`redlatch ls '{c}*'`).expect(69, "only 16383 of")
}

// Redis 6 leaves a primary without slots out of the slot map.
func TestListFailsIfALockHasMovedToANewPrimary(t *testing.T) {
	c := startTestCluster(t)
	server, spare := startSpare(t)
	c.join(spare)
	c.startMigration(spare)
	c.run(`redlatch ls`).expect(69)

	redistest.Do(t, server.Kill)
	c.run(`redlatch ls none`).expect(69, "only 16383 of")
}

// documentedRights returns the rules of the Redis user in docs/running.md, with those of the given rows of its table.
func documentedRights(t *testing.T, rows ...string) string {
	page, err := os.ReadFile("../../docs/running.md")
	check(t, err)
	rights := string(regexp.MustCompile(`ACL SETUSER redlatch (.*)`).FindSubmatch(page)[1])
	for _, row := range rows {
		rights += " " + string(regexp.MustCompile(regexp.QuoteMeta(row) + " \\| `(\\+.*)`").FindSubmatch(page)[1])
	}
	return strings.NewReplacer(`\|`, "|", "&app:redlatch:*", "").Replace(rights) // Redis 6.0 has no channel patterns
}

func setUser(t *testing.T, rules string, servers ...*redis.Client) {
	t.Helper()
	command := []any{"ACL", "SETUSER", "redlatch"}
	for rule := range strings.FieldsSeq(rules) {
		command = append(command, rule)
	}
	for _, server := range servers {
		check(t, server.Do(t.Context(), command...).Err())
	}
}

func TestListWorksWithTheDocumentedRights(t *testing.T) {
	c := startTestCluster(t)
	rights := documentedRights(t, "go-redis on a Cluster", "`redlatch ls`")
	setUser(t, strings.ReplaceAll(rights, "app:", c.prefix), c.shards...)
	sh := c.withNodes("redis+cluster://redlatch:secret@" + c.servers[0].Addr())
	sh.run(`redlatch ls`).expect(0, lockOfShard...)

	setUser(t, "-cluster +cluster|slots", c.shards...) // Redis 6 cannot remove a subcommand
	sh.run(`redlatch ls`).expect(69, "NOPERM", "grant", "+cluster|nodes").without("--cluster check")
}

func TestListCountsAReplicaAsAFailedNode(t *testing.T) {
	sh := newShell(t, 2)
	replica := startServer(t)
	host, port, _ := net.SplitHostPort(deadAddr)
	check(t, replica.Do(t.Context(), "REPLICAOF", host, port).Err())
	sh.withNodes(replica.Options().Addr).run(`redlatch ls`).expect(69, "a replica of "+deadAddr, "leads to the primary")

	// The replica may have been the holder's second node.
	sh.withNodes(sh.nodes[0]).hold("--label web job")
	sh.withNodes(sh.nodes[0], sh.nodes[1], replica.Options().Addr).run(`redlatch ls`).
		expect(0, "ignoring node 2", "possibly held by web")
	sh.withNodes(sh.nodes[0], deadAddr, replica.Options().Addr).run(`redlatch ls`).expect(69, "a replica of")
}

func TestShowRecognizesAReplicaForAUserWhoMayOnlyRead(t *testing.T) {
	server := startServer(t)
	setUser(t, "reset on >secret ~* +@all -@write +eval +evalsha", server)
	sh := newShell(t, 0).withNodes("redis://redlatch:secret@" + server.Options().Addr)
	sh.run(`redlatch show job`).expect(0, "is free")

	host, port, _ := net.SplitHostPort(deadAddr)
	check(t, server.Do(t.Context(), "REPLICAOF", host, port).Err())
	sh.run(`redlatch show job`).expect(69, "READONLY", "is a replica")
}

func TestListRefusesOneShardButNotAStandaloneServer(t *testing.T) {
	c := startTestCluster(t)
	shard, standalone := c.shards[0], startServer(t)
	c.withNodes(standalone.Options().Addr).run(`redlatch lock {b}job --owner me --ttl 1h`).expect(0)

	for _, tt := range []struct {
		rules      string
		standalone int // the exit code there
	}{
		{"~*", 0},
		{"~* -info", 0},
		{"~" + c.prefix + "{*", 0},
		{"~" + c.prefix + "{* -info", 69},
	} {
		setUser(t, "reset on >secret +@all "+tt.rules, shard, standalone)
		list := func(server *redis.Client) result {
			return c.run(fmt.Sprintf("redlatch ls -N redis://redlatch:secret@%s # with %s", server.Options().Addr, tt.rules))
		}
		list(shard).expect(69, "use redis+cluster://")
		list(standalone).expect(tt.standalone)
	}
}

func TestListFailsIfAHeldSemaphoreHasAForeignMember(t *testing.T) {
	redistest.NeedReal(t, sharedServers)
	sh := newShell(t, 1)
	locks := sh.provider(redlatch.Options{TokenRetention: time.Hour})
	addForeignMember := func(name string) {
		member := redis.Z{Score: float64(time.Now().UnixMilli()), Member: "request"} // as in a sliding window
		check(t, sh.redis().ZAdd(t.Context(), sh.prefix+name, member).Err())
	}

	// The application has taken over a key that was a semaphore.
	lease, err := locks.Semaphore("former", 1).Acquire(t.Context())
	check(t, err)
	check(t, lease.Release(t.Context()))
	check(t, sh.redis().HSet(t.Context(), keys.SiblingPrefix(sh.prefix+"former")+"permits:state", "limit", 1).Err())
	addForeignMember("former")
	sh.run(`redlatch ls`).expect(0).without("former")

	// Only its queue shows that this one is in use.
	queue := keys.SiblingPrefix(sh.prefix+"awaited") + "permits:queue"
	check(t, sh.redis().ZAdd(t.Context(), queue, redis.Z{Member: 1}).Err())
	addForeignMember("awaited")
	sh.run(`redlatch ls awaited`).expect(69, `semaphore "awaited"`, "it is in use")

	sh.hold("-c2 --expiry 1h pool")
	addForeignMember("pool")
	sh.run(`redlatch ls pool`).expect(69, `semaphore "pool"`, "WRONGTYPE", "it is in use")
	sh.run(`redlatch ls --type mutex`).expect(0)
}

func TestListFailsIfOnlyAMinorityHasTheKeyAsAnotherType(t *testing.T) {
	redistest.NeedReal(t, sharedServers)
	sh := newShell(t, 3)
	check(t, sh.redis().RPush(t.Context(), sh.prefix+"job", "x").Err())
	sh.hold("job")
	sh.withNodes(sh.nodes[0], sh.nodes[1], deadAddr).run(`redlatch ls`).expect(69, `mutex "job"`, "node 2")
}
