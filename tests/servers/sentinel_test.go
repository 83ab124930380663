package servers_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// A sentinelGroup is a primary and its replicas, watched by three Sentinels.
type sentinelGroup struct {
	*redistest.Sentinel
	sentinels []*server
	primary   *server
	replicas  []*server
}

// startSentinelGroup starts a group with one or two replicas.
func startSentinelGroup(t testing.TB, replicas int) *sentinelGroup {
	t.Helper()
	s := redistest.StartSentinel(t, nil)
	servers := controlServers(t, s.Servers())
	g := &sentinelGroup{Sentinel: s, sentinels: controlServers(t, s.Sentinels()), primary: servers[0]}

	g.setDownAfter(t, waitLimit)

	g.replicas = servers[1:]
	if replicas == 1 {
		g.removeLastReplica(t)
	}
	g.awaitReplicas(t)
	return g
}

// setDownAfter sets how long a server may be silent before it is replaced. That time is short only while a
// test waits for it, since a busy machine would otherwise cause failovers of its own.
func (g *sentinelGroup) setDownAfter(t testing.TB, d time.Duration) {
	t.Helper()
	for _, s := range g.sentinels {
		s.do(t, "SENTINEL", "SET", g.Name(), "down-after-milliseconds", d.Milliseconds())
	}
}

func (g *sentinelGroup) removeLastReplica(t testing.TB) {
	t.Helper()
	redistest.Do(t, g.replicas[1].Kill)
	g.replicas = g.replicas[:1]
	eventually(t, "the primary has one replica", func() bool { return g.primary.infoInt("connected_slaves") == 1 })

	for _, s := range g.sentinels {
		s.do(t, "SENTINEL", "RESET", g.Name())
	}
	for _, s := range g.sentinels {
		eventually(t, "a Sentinel has rediscovered the group", func() bool {
			return strings.HasSuffix(s.info("master0"), "slaves=1,sentinels=3")
		})
	}
}

func (g *sentinelGroup) endpoint() endpoint { return endpoint{Addrs: g.Addrs(), PrimaryName: g.Name()} }

func (g *sentinelGroup) awaitReplicas(t testing.TB) {
	t.Helper()
	for _, replica := range g.replicas {
		replica.awaitReplicationFrom(t, g.primary)
	}
}

// requestFailover performs a planned failover. The old primary goes on accepting writes for several seconds
// after the promotion, until the Sentinels turn it into a replica.
func (g *sentinelGroup) requestFailover(t testing.TB) {
	t.Helper()
	eventually(t, "a Sentinel starts the failover", func() bool {
		return g.sentinels[0].control.Do(t.Context(), "SENTINEL", "FAILOVER", g.Name()).Err() == nil
	})
	g.awaitPromotion(t)
}

// killPrimary kills the primary, and waits until a replica has been promoted.
func (g *sentinelGroup) killPrimary(t testing.TB) {
	t.Helper()
	redistest.Do(t, g.primary.Kill)
	g.awaitAutomaticFailover(t)
}

// losePrimaryAndSentinel applies fault to the primary and the first Sentinel, as if they shared a machine, and
// waits until a replica has been promoted.
func (g *sentinelGroup) losePrimaryAndSentinel(t testing.TB, fault func(*server)) {
	t.Helper()
	fault(g.sentinels[0])
	fault(g.primary)
	g.sentinels = g.sentinels[1:]
	g.awaitAutomaticFailover(t)
}

// withOnlyFirstSentinel runs connect while the other Sentinels refuse to name the primary. Clients choose one
// Sentinel and stay with it, and this makes them choose the first.
func (g *sentinelGroup) withOnlyFirstSentinel(t testing.TB, connect func()) {
	t.Helper()
	for _, s := range g.sentinels[1:] {
		s.do(t, "ACL", "SETUSER", "default", "-sentinel|get-master-addr-by-name")
	}
	connect()
	for _, s := range g.sentinels[1:] {
		s.do(t, "ACL", "SETUSER", "default", "+@all")
	}
}

func (g *sentinelGroup) awaitAutomaticFailover(t testing.TB) {
	t.Helper()
	g.setDownAfter(t, 2*time.Second)
	g.awaitPromotion(t)
	g.setDownAfter(t, waitLimit)
}

func (g *sentinelGroup) awaitPromotion(t testing.TB) {
	t.Helper()
	promoted, err := g.Await(t.Context(), g.primary.Server)
	want.NoError(t, err)
	i := slices.IndexFunc(g.replicas, func(s *server) bool { return s.Server == promoted })
	g.primary, g.replicas[i] = g.replicas[i], g.primary
}

func TestLeasesAndWaitersSurviveSentinelFailover(t *testing.T) {
	t.Parallel()
	for name, failOver := range map[string]func(*testing.T, *sentinelGroup){
		"killed primary": func(t *testing.T, g *sentinelGroup) { g.killPrimary(t) },
		"planned": func(t *testing.T, g *sentinelGroup) {
			g.requestFailover(t)
			g.awaitReplicas(t)
		},
		"primary hangs with its Sentinel": func(t *testing.T, g *sentinelGroup) {
			g.losePrimaryAndSentinel(t, func(s *server) { redistest.Do(t, s.Pause) })
		},
		"primary vanishes with its Sentinel": func(t *testing.T, g *sentinelGroup) {
			g.losePrimaryAndSentinel(t, func(s *server) { s.vanish(t) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startSentinelGroup(t, 2)
			var holders []*holder
			var waiters []*waiter
			g.withOnlyFirstSentinel(t, func() {
				for _, c := range exampleClients {
					holders = append(holders, holdEveryKind(t, c.connect(t, frequentExtensions(), g.endpoint()), c.name))
					waiters = append(waiters, c.startQueuedWaiter(t, redlatch.Options{}, g.endpoint(), c.name+"/mutex"))
				}
			})
			g.awaitReplicas(t)

			failOver(t, g)

			rival := goRedisClient.connect(t, nil, g.primary.endpoint())
			for _, h := range holders {
				h.mustStillHold(t, rival)
			}
			eventually(t, "every waiter has subscribed on the new primary", func() bool {
				return len(g.primary.control.PubSubChannels(t.Context(), "redlatch:*").Val()) == len(waiters)
			})
			mustAllBeWaiting(t, waiters)
			for _, h := range holders {
				h.mustRelease(t)
			}
			mustTakeTurns(t, waiters)
		})
	}
}

// rueidis and valkey-go are left out, because they cannot create a client until Sentinel knows the primary.
func TestServiceStartsBeforeSentinelKnowsThePrimary(t *testing.T) {
	t.Parallel()
	g := startSentinelGroup(t, 2)
	e := endpoint{Addrs: g.Addrs(), PrimaryName: "late"}
	asCluster := endpoint{Addrs: g.Addrs(), PrimaryName: e.PrimaryName, IsCluster: true}

	var waiters []*waiter
	for name, p := range map[string]*redlatch.Provider{
		"go-redis":             goRedisClient.connect(t, nil, e),
		"go-redis, as cluster": goRedisClient.connect(t, nil, asCluster),
		"go-redis, with WAIT":  goRedisClient.connect(t, &redlatch.Options{MinReplicas: 1}, asCluster),
		"redigo":               redigoClient.connect(t, nil, e),
	} {
		waiters = append(waiters, startWaiter(t, redlatch.WaitForReady(p.Mutex(name))))
		mustFailTemporarily(t, p.Mutex(name+"/try"), "Sentinel")
	}

	g.sentinels[0].do(t, "SENTINEL", "MONITOR", e.PrimaryName, "127.0.0.1", g.primary.port(), 2)
	mustTakeTurns(t, waiters)
}

func TestWaitersAndReleasesOutlastSentinelsThatForgetThePrimary(t *testing.T) {
	t.Parallel()
	g := startSentinelGroup(t, 2)
	opts := &redlatch.Options{Expiry: time.Hour} // so that only a release can free a lock

	var leases []*redlatch.Lease
	var waiters []*waiter
	for _, c := range exampleClients {
		leases = append(leases, mustLock(t, c.connect(t, opts, g.endpoint()).Mutex(c.name)))
		waiters = append(waiters, c.startQueuedWaiter(t, *opts, g.endpoint(), c.name))
	}

	for _, s := range g.sentinels {
		s.do(t, "SENTINEL", "REMOVE", g.Name())
	}
	g.primary.do(t, "CLIENT", "KILL", "TYPE", "normal")
	direct := goRedisClient.connect(t, nil, g.primary.endpoint())
	awaitWaiters(t, direct.Mutex(goRedisClient.name), 0) // that waiter's polls fail, so its entry expires

	// rueidis and valkey-go reconnect without asking Sentinel, so their releases succeed.
	for _, lease := range leases {
		if err := lease.Release(testContext(t)); err != nil && !isTemporary(err) {
			t.Errorf("Release: got error %v, want a temporary NodeError", err)
		}
	}
	if !g.primary.hasKey(t, goRedisClient.name) {
		t.Fatal("go-redis has reached the primary without Sentinel")
	}

	for _, s := range g.sentinels {
		s.do(t, "SENTINEL", "MONITOR", g.Name(), "127.0.0.1", g.primary.port(), 2)
	}
	mustTakeTurns(t, waiters)
}
