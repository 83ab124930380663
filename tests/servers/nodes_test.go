package servers_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/rueidis"
	"github.com/valkey-io/valkey-go"

	"github.com/redlatch/redlatch"
	rueidisadapter "github.com/redlatch/redlatch/adapters/rueidis"
	"github.com/redlatch/redlatch/adapters/valkeygo"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/keys"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

func TestThreeNodesTolerateOneFailure(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 3, nil)
	var leases []*redlatch.Lease
	for _, c := range allClients {
		holder := c.connect(t, frequentExtensions(), endpointsOf(servers)...)
		leases = append(leases, lockEachKind(t, holder, c.name)...)
	}
	load := startLoad(t, "load", allClients, endpointsOf(servers)...)

	// The first node stays up, because semaphores use no other.
	failing := servers[2]
	redistest.Do(t, failing.Pause)
	load.awaitProgress(t)
	awaitExtension(t, leases...)

	redistest.Do(t, failing.Kill)
	load.awaitProgress(t)
	awaitExtension(t, leases...)
	load.stopWithoutFailures(t)

	// The node comes back empty. Once the leases have been restored on it, another node may fail.
	redistest.Do(t, failing.RestartEmpty)
	for _, c := range allClients {
		rwKey := func(name string) string { return keys.SiblingPrefix(c.name+name) + "rw" }
		for _, key := range []string{c.name + "/mutex", rwKey("/writer"), rwKey("/reader")} {
			eventually(t, key+" is restored", func() bool { return failing.hasKey(t, key) })
		}
	}
	redistest.Do(t, servers[1].Kill)
	awaitExtension(t, leases...)
	mustRelease(t, leases...)
}

func TestDatabasesOfOneServerAreNotSeparateNodes(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	forEachClient(t, func(t *testing.T, c client) {
		endpoints := endpointsOf([]*server{s, s, s})
		for i := range endpoints {
			endpoints[i].Database = i + 1
		}
		_, err := c.connect(t, nil, endpoints...).Mutex(c.name).Lock(testContext(t))
		want.ErrorIs(t, err, redlatch.ErrInvalid)
	})
}

func TestSeveralNodesWorkWithoutSelect(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 3, &redistest.Config{Args: []string{"--rename-command", "SELECT", "HIDDEN"}})
	if err := servers[0].control.Do(t.Context(), "SELECT", 0).Err(); err == nil {
		t.Fatal("SELECT still works")
	}
	mustRelease(t, lockEachKind(t, goRedisClient.connect(t, nil, endpointsOf(servers)...), "m")...)
}

func TestWrongPasswordEndsWaitForReady(t *testing.T) {
	t.Parallel()
	forEachClient(t, func(t *testing.T, c client) {
		servers := startServers(t, 3, nil)
		for _, numWrong := range []int{2, 3} {
			// The password changes after the clients were created, since rueidis and valkey-go check it at once.
			endpoints := endpointsWith(t, servers, allRights)
			p := c.connect(t, nil, endpoints...)
			for _, s := range servers[:numWrong] {
				s.do(t, "ACL", "SETUSER", endpoints[0].Username, "resetpass", ">changed")
				s.do(t, "CLIENT", "KILL", "USER", endpoints[0].Username)
			}

			ctx := testContext(t)
			_, err := redlatch.WaitForReady(p.Mutex(fmt.Sprint(numWrong))).Lock(ctx)
			if err == nil || ctx.Err() != nil || isTemporary(err) {
				t.Fatalf("%d wrong passwords: got error %v, want a permanent failure at once", numWrong, err)
			}
			blamed, rejected := strings.Count(err.Error(), "node "), strings.Count(err.Error(), "WRONGPASS")
			if blamed < 2 || blamed != rejected {
				t.Errorf("%d wrong passwords: got error %q, want it to blame only those nodes", numWrong, err)
			}
		}
	})
}

// rueidis and valkey-go remove the code ERR from this reply, so only its type shows that it is one.
func TestWrongDatabaseEndsWaitForReady(t *testing.T) {
	t.Parallel()
	e := startServer(t).endpoint()
	e.Database = 99

	// These fail, but with ForceSingleClient they also return a client, which docs/clients.md advises to keep.
	r, _ := rueidis.NewClient(rueidis.ClientOption{InitAddress: e.Addrs, SelectDB: e.Database, ForceSingleClient: true})
	t.Cleanup(r.Close)
	v, _ := valkey.NewClient(valkey.ClientOption{InitAddress: e.Addrs, SelectDB: e.Database, ForceSingleClient: true})
	t.Cleanup(v.Close)

	for name, node := range map[string]redlatch.Scripter{
		"go-redis":  goRedisClient.dial(t, e),
		"redigo":    redigoClient.dial(t, e),
		"rueidis":   rueidisadapter.New(r),
		"valkey-go": valkeygo.New(v),
	} {
		ctx := testContext(t)
		_, err := redlatch.WaitForReady(newProvider(t, nil, node).Mutex("job")).Lock(ctx)
		if !mentions(err, "DB index is out of range") || ctx.Err() != nil || isTemporary(err) {
			t.Errorf("%s: got error %v, want a permanent failure about the database at once", name, err)
		}
	}
}

// A server rejects a long command from an unauthenticated client with a protocol error rather than with NOAUTH.
func TestMissingPasswordIsAPermanentFailure(t *testing.T) {
	t.Parallel()
	forEachClient(t, func(t *testing.T, c client) {
		s := startServer(t)
		p := c.connect(t, nil, s.endpoint())
		s.do(t, "CONFIG", "SET", "requirepass", "secret")
		s.do(t, "CLIENT", "KILL", "TYPE", "normal")

		ctx := testContext(t)
		_, err := redlatch.WaitForReady(p.Mutex("job")).Lock(ctx)
		isAboutPassword := mentions(err, "NOAUTH") || mentions(err, "requires a password")
		if !isAboutPassword || ctx.Err() != nil || isTemporary(err) {
			t.Errorf("got error %v, want a permanent failure about the password at once", err)
		}
	})
}
