package servers_test

import (
	"slices"
	"testing"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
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

	g.replicas = servers[1 : 1+replicas]
	for _, surplus := range servers[1+replicas:] {
		redistest.Do(t, surplus.Kill)
	}
	g.awaitReplicas(t)
	return g
}

func (g *sentinelGroup) endpoint() endpoint { return endpoint{addrs: g.Addrs(), primaryName: g.Name()} }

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

// killPrimary kills the primary, and returns it once a replica has been promoted.
func (g *sentinelGroup) killPrimary(t testing.TB) *server {
	t.Helper()
	killed := g.primary
	redistest.Do(t, killed.Kill)
	g.awaitPromotion(t)
	return killed
}

func (g *sentinelGroup) awaitPromotion(t testing.TB) {
	t.Helper()
	promoted, err := g.Await(t.Context(), g.primary.Server)
	if err != nil {
		t.Fatal(err)
	}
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
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startSentinelGroup(t, 2)
			var leases []*redlatch.Lease
			var waiters []*waiter
			for _, c := range allClients {
				leases = append(leases, lockEachKind(t, c.connect(t, frequentExtensions(), g.endpoint()), c.name)...)
				mutex := c.connect(t, nil, g.endpoint()).Mutex(c.name + "/mutex")
				waiters = append(waiters, startWaiter(t, mutex))
				awaitWaiters(t, mutex, 1)
			}
			g.awaitReplicas(t)

			failOver(t, g)

			awaitExtension(t, leases...)
			eventually(t, "every waiter has subscribed on the new primary", func() bool {
				return len(g.primary.control.PubSubChannels(t.Context(), "redlatch:*").Val()) == len(waiters)
			})
			for _, w := range waiters {
				w.mustBeWaiting(t)
			}
			mustRelease(t, leases...)
			for _, w := range waiters {
				mustRelease(t, w.mustAcquire(t))
			}
		})
	}
}
