package servers_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/redlatch/redlatch"
	rueidisadapter "github.com/redlatch/redlatch/adapters/rueidis"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/proxy"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/tests/service"
)

// The tests in this file follow docs/procedures.md, and their comments name its steps. The other procedures are tested
// in package virtual.

// A lock whose release has been forgotten goes without a holder for longer than this MaxGap.
var serviceConfig = service.Config{Step: 50 * time.Millisecond, MaxGap: defaultExpiry * 2 / 3}

// failingCalls allows calls to fail temporarily, but no lease to be lost.
var failingCalls = service.Interruptions{Unavailable: service.All}

// connectInTurn returns a function that creates a provider, each time with the next of the clients.
func connectInTurn(t *testing.T, clients []client, opts *redlatch.Options, e endpoint) func() *redlatch.Provider {
	calls := 0
	return func() *redlatch.Provider {
		calls++
		return clients[calls%len(clients)].connect(t, opts, e)
	}
}

// startService starts a service with four processes, and waits until each lock has been granted.
func startService(t *testing.T, connect func() *redlatch.Provider) *service.Service {
	t.Helper()
	s := service.Start(t, serviceConfig, connect)
	s.StartProcesses(connect)
	s.AwaitProgress()
	return s
}

func TestProcedureFailOverWithSentinel(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string]*redlatch.Options{"default": nil, "MinReplicas": {MinReplicas: 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startSentinelGroup(t, 2)
			s := startService(t, connectInTurn(t, exampleClients, opts, g.endpoint()))
			old, sentinel := g.primary, g.sentinels[0]

			for _, each := range g.sentinels { // 1
				each.do(t, "SENTINEL", "SET", g.Name(), "down-after-milliseconds", 600000, "failover-timeout", 5000)
			}
			old.do(t, "CONFIG", "SET", "repl-ping-replica-period", 3600)

			eventually(t, "Sentinel starts the failover", func() bool {
				old.do(t, "CLIENT", "PAUSE", 600000, "WRITE")                                   // 2
				g.awaitEqualOffsets(t)                                                          // 3
				err := sentinel.control.Do(t.Context(), "SENTINEL", "FAILOVER", g.Name()).Err() // 4

				// A Sentinel that has just started may not know the replicas well enough.
				if redis.HasErrorPrefix(err, "NOGOODSLAVE") {
					old.do(t, "CLIENT", "UNPAUSE")
					time.Sleep(time.Second)
				}
				return err == nil
			})

			var promoted []any
			eventually(t, "Sentinel names a new primary", func() bool { // 5
				promoted = sentinel.do(t, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", g.Name()).([]any)
				return promoted[1] != old.port()
			})
			old.do(t, "REPLICAOF", promoted[0], promoted[1]) // 6

			old.do(t, "CONFIG", "SET", "repl-ping-replica-period", 10) // 7; it has no configuration file to rewrite
			old.do(t, "CLIENT", "UNPAUSE")

			for _, each := range g.sentinels { // 8
				eventually(t, "the failover has ended", func() bool {
					return !strings.Contains(fmt.Sprint(each.do(t, "SENTINEL", "MASTER", g.Name())), "failover_in_progress")
				})
				each.do(t, "SENTINEL", "SET", g.Name(),
					"down-after-milliseconds", waitLimit.Milliseconds(), "failover-timeout", 3000) // redistest's value
			}

			g.awaitPromotion(t)
			s.Finish(failingCalls)
		})
	}
}

// awaitEqualOffsets waits until the primary reports that every replica has acknowledged all of its writes.
func (g *sentinelGroup) awaitEqualOffsets(t *testing.T) {
	t.Helper()
	for i := range g.replicas {
		eventually(t, "a replica has caught up", func() bool {
			want := fmt.Sprintf("state=online,offset=%s,", g.primary.info("master_repl_offset"))
			return strings.Contains(g.primary.info(fmt.Sprint("slave", i)), want)
		})
	}
}

func TestProcedureFailOverOnACluster(t *testing.T) {
	t.Parallel()
	c := startClusterForPlannedFailover(t)
	s := startService(t, connectInTurn(t, clusterClients, nil, c.endpoint()))

	for i, replica := range c.replicas {
		replica.awaitReplicationFrom(t, c.primaries[i])                                                    // 1 and 2
		replica.do(t, "CLUSTER", "FAILOVER")                                                               // 3
		eventually(t, "the replica is a primary", func() bool { return replica.info("role") == "master" }) // 4
		c.awaitAgreement(t)
	}
	s.Finish(failingCalls)
}

func TestProcedureMoveAnAddress(t *testing.T) {
	t.Parallel()
	old, next := startConfiguredServer(t), startConfiguredServer(t)
	address, err := proxy.Start(old.Addr())
	want.NoError(t, err)
	t.Cleanup(address.Close)
	s := startService(t, connectInTurn(t, exampleClients, nil, endpointAt(address.Addr())))
	idle := connectIdleProviders(t, old.server, address.Addr())

	next.follow(t, old.server)                                             // 1
	old.do(t, "FAILOVER", "TO", "127.0.0.1", next.port(), "TIMEOUT", 5000) // 2
	eventually(t, "the servers have swapped roles", func() bool {
		return old.info("master_failover_state") == "no-failover" && old.info("role") == "slave"
	})
	address.Redirect(next.Addr())  // 3
	old.do(t, "CONFIG", "REWRITE") // 4
	next.do(t, "CONFIG", "REWRITE")
	old.do(t, "CLIENT", "KILL", "TYPE", "normal") // 5
	old.do(t, "CLIENT", "KILL", "TYPE", "pubsub")

	// The old server is now put to another use, where no process may get a lock.
	old.do(t, "REPLICAOF", "NO", "ONE")
	held := mustLock(t, goRedisClient.connect(t, nil, next.endpoint()).Mutex("new"))
	ctx := testContext(t)
	for _, p := range idle {
		for refusals := 0; refusals < 20; { // rueidis picks one of its connections at random
			switch err := tryLockAndRelease(ctx, p.Mutex(held.Name())); {
			case errors.Is(err, redlatch.ErrNotAcquired):
				refusals++
			case ctx.Err() != nil || !isTemporary(err): // a killed connection may fail a call
				t.Fatalf("an idle process got the error %v for a lock that is held on the new primary", err)
			}
		}
	}
	s.Finish(failingCalls)
}

// connectIdleProviders returns providers that have an open connection to s through addr, and send nothing on it. The
// application of the last one also subscribes through its client, which makes that a connection of the type pubsub.
func connectIdleProviders(t *testing.T, s *server, addr string) (providers []*redlatch.Provider) {
	t.Helper()
	for _, c := range exampleClients {
		providers = append(providers, c.connect(t, nil, endpointAt(addr)))
	}

	subscriber, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{addr}, PipelineMultiplex: -1})
	want.NoError(t, err)
	t.Cleanup(subscriber.Close)
	go subscriber.Receive(t.Context(), subscriber.B().Subscribe().Channel("news").Build(), func(rueidis.PubSubMessage) {})
	eventually(t, "the application has subscribed", func() bool {
		return s.control.PubSubNumSub(t.Context(), "news").Val()["news"] == 1
	})
	providers = append(providers, newProvider(t, nil, rueidisadapter.New(subscriber)))

	for _, p := range providers {
		want.NoError(t, p.Ping(testContext(t)))
	}
	return providers
}

func TestProcedureTurnOnPersistence(t *testing.T) {
	t.Parallel()
	server := startConfiguredServer(t)
	s := startService(t, connectInTurn(t, exampleClients, nil, server.endpoint()))
	h := holdEveryKind(t, goRedisClient.connect(t, frequentExtensions(), server.endpoint()), "held")

	server.do(t, "CONFIG", "SET", "appendfsync", "always") // 1
	server.do(t, "CONFIG", "SET", "appendonly", "yes")
	eventually(t, "the append-only file is complete", func() bool { // 2
		return server.info("aof_rewrite_in_progress") == "0" && server.info("aof_rewrite_scheduled") == "0" &&
			server.info("aof_last_bgrewrite_status") == "ok"
	})
	server.do(t, "CONFIG", "REWRITE") // 3
	s.Finish(service.Interruptions{})

	server.restart(t)
	h.mustStillHold(t, goRedisClient.connect(t, nil, server.endpoint()))
}

// A configuredServer is a redis-server with a configuration file, which those of package redistest lack.
type configuredServer struct {
	*server // without a redistest.Server
	file    string
	process *exec.Cmd
}

// startConfiguredServer starts a server without persistence, and adds the given lines to its configuration.
func startConfiguredServer(t *testing.T, lines ...string) *configuredServer {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil {
		redistest.Skipf(t, "redis-server is not installed")
	}

	dir, port := t.TempDir(), freePort(t)
	control := redis.NewClient(&redis.Options{Addr: net.JoinHostPort("127.0.0.1", port), ReadTimeout: waitLimit})
	s := &configuredServer{server: &server{control: control}, file: filepath.Join(dir, "redis.conf")}
	writeLines(t, s.file, append(lines, "bind 127.0.0.1", "port "+port, `save ""`, fmt.Sprintf("dir %q", dir))...)

	t.Cleanup(func() {
		control.Close()
		s.kill()
	})
	s.start(t)
	return s
}

func (s *configuredServer) start(t *testing.T) {
	t.Helper()
	s.process = exec.Command("redis-server", s.file)
	want.NoError(t, s.process.Start())
	eventually(t, s.Addr()+" has loaded its data", func() bool { return s.info("loading") == "0" })
}

func (s *configuredServer) kill() {
	if s.process.Process != nil {
		_ = s.process.Process.Kill()
		_ = s.process.Wait()
	}
}

func (s *configuredServer) restart(t *testing.T) {
	t.Helper()
	s.kill()
	s.start(t)
}

func writeLines(t *testing.T, file string, lines ...string) {
	t.Helper()
	want.NoError(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
}
