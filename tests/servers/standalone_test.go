package servers_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/proxy"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/tests/clients"
)

// forEachImage runs test as a parallel subtest on each version of the server that is available.
func forEachImage(t *testing.T, test func(*testing.T, *redistest.Config)) {
	for _, image := range redistest.Images(t) {
		t.Run(string(image), func(t *testing.T) {
			t.Parallel()
			test(t, &redistest.Config{Image: image})
		})
	}
}

func TestDifferentClientsExcludeEachOther(t *testing.T) {
	t.Parallel()
	forEachImage(t, func(t *testing.T, config *redistest.Config) {
		load := startLoad(t, "load", allClients, startServers(t, 1, config)[0].endpoint())
		load.awaitProgress(t)
		load.stopWithoutFailures(t)
	})
}

func TestLeasesAndWaitersSurviveRestartWithPersistence(t *testing.T) {
	t.Parallel()
	forEachClient(t, func(t *testing.T, c client) {
		s := startServers(t, 1, &redistest.Config{AppendOnly: true})[0]
		holder, other := c.connect(t, frequentExtensions(), s.endpoint()), c.connect(t, nil, s.endpoint())
		leases := lockEachKind(t, holder, "held")
		w := c.startQueuedWaiter(t, redlatch.Options{}, s.endpoint(), "held/mutex")
		mustBeRefused(t, other.Mutex("held/mutex")) // opens a connection for the crash to break

		redistest.Do(t, s.Kill)
		mustFailTemporarily(t, other.Mutex("free"), "node 0")
		time.Sleep(time.Second) // so that extensions and polls meet the outage
		redistest.Do(t, s.Restart)

		awaitExtension(t, leases...)
		w.mustBeWaiting(t)
		mustRelease(t, leases...)
		mustRelease(t, w.mustAcquire(t))
	})
}

func TestHoldersStopBeforeACrashedServerGrantsAgain(t *testing.T) {
	t.Parallel()
	forEachClient(t, func(t *testing.T, c client) {
		s := startServer(t)
		leases := lockEachKind(t, c.connect(t, nil, s.endpoint()), "held")
		w := c.startQueuedWaiter(t, redlatch.Options{}, s.endpoint(), "held/mutex")
		time.Sleep(time.Second) // uptimes are in seconds, and the next server must be younger than the providers

		redistest.Do(t, s.RestartEmpty)
		next := w.mustAcquire(t)
		for _, lease := range leases {
			if cause := context.Cause(lease.Context()); !errors.Is(cause, redlatch.ErrLost) {
				t.Errorf("the server grants locks again, but the cause of %s is %v", lease.Name(), cause)
			}
		}
		mustRelease(t, next)
	})
}

func TestRestartGuardOutlastsForgottenLeases(t *testing.T) {
	t.Parallel()
	const guard = 7 * time.Second
	s := startServer(t)
	opts := &redlatch.Options{RestartGuard: guard, Expiry: guard, ExtensionCadence: guard * 8 / 10}
	forgotten := mustLock(t, redlatch.WaitForReady(goRedisClient.connect(t, opts, s.endpoint()).Mutex("job")))
	promisedUntil := forgotten.ValidUntil()

	redistest.Do(t, s.RestartEmpty)
	mutex := goRedisClient.connect(t, opts, s.endpoint()).Mutex("job")
	mustFailTemporarily(t, mutex, "GUARDED")

	mustLock(t, redlatch.WaitForReady(mutex))
	if early := time.Until(promisedUntil); early > 0 {
		t.Errorf("the lock was granted %v before the forgotten lease's deadline", early)
	}
}

// A server that has reached maxmemory rejects new locks, but everything that is already in progress must be
// able to finish.
// Checks docs/guarantees.md#a-lease-survives-an-outage.
func TestFullServerKeepsLeasesAndWaiters(t *testing.T) {
	t.Parallel()
	forEachImage(t, func(t *testing.T, config *redistest.Config) {
		s := startServers(t, 1, config)[0]
		for _, kind := range lockKinds {
			// On a busy machine a waiter can miss its turn, and then needs memory like any newcomer.
			claims := 0
			for _, c := range allClients {
				t.Run(kind.name+"/"+c.name, func(t *testing.T) {
					if handOverOnFullServer(t, s, c, kind) {
						claims++
					}
				})
			}
			if claims == 0 {
				t.Errorf("no waiter claimed the %s while the server was full", kind.name)
			}
		}
	})
}

// handOverOnFullServer reports whether the waiter got the lock before the server had free memory again.
func handOverOnFullServer(t *testing.T, s *server, c client, kind lockKind) (claimed bool) {
	opts := frequentExtensions()
	opts.Timeout = waitLimit // keeps queue entries from expiring
	newLock := func(name string) redlatch.Locker { return kind.new(c.connect(t, opts, s.endpoint()), t.Name()+name) }

	s.do(t, "CONFIG", "SET", "maxmemory", 0)
	lock := newLock("/busy")
	lease := mustLock(t, lock)
	leaving := startWaiter(t, newLock("/busy"))
	awaitWaiters(t, lock, 1)
	staying := startWaiter(t, newLock("/busy"))
	awaitWaiters(t, lock, 2)

	s.do(t, "CONFIG", "SET", "maxmemory", 1)
	mustFailTemporarily(t, newLock("/free"), "OOM")
	awaitExtension(t, lease)
	leaving.cancel()
	awaitWaiters(t, lock, 1)
	mustRelease(t, lease)

	select {
	case <-staying.done:
		claimed = true
	case <-time.After(5 * time.Second):
		s.do(t, "CONFIG", "SET", "maxmemory", 0)
	}
	mustRelease(t, staying.mustAcquire(t))
	return claimed
}

func TestOneOffNamesDoNotFillSmallServer(t *testing.T) {
	t.Parallel()
	const (
		callers, namesPerCaller = 8, 200
		nameLength              = 2500
		freeMemory              = 2 << 20 // about half of what one key per name would take
	)
	s := startServer(t)
	p := goRedisClient.connect(t, nil, s.endpoint())
	s.do(t, "CONFIG", "SET", "maxmemory", s.infoInt("used_memory")+freeMemory)

	var wg sync.WaitGroup
	for caller := range callers {
		wg.Go(func() {
			for i := range namesPerCaller {
				name := fmt.Sprintf("%0*d", nameLength, caller*namesPerCaller+i)
				if err := tryLockAndRelease(t.Context(), lockKinds[i%len(lockKinds)].new(p, name)); err != nil {
					t.Errorf("name %d of caller %d: %v", i, caller, errors.Unwrap(err))
					return
				}
			}
		})
	}
	wg.Wait()

	// A call that was sent twice may leave a token behind for a few seconds.
	if keys := s.do(t, "DBSIZE").(int64); keys > callers*namesPerCaller/10 {
		t.Errorf("%d keys are left after all locks were released", keys)
	}
}

func TestReadOnlyReplicaIsTemporaryFailure(t *testing.T) {
	t.Parallel()
	forEachClient(t, func(t *testing.T, c client) {
		servers := startServers(t, 3, nil)
		primary, replica, chained := servers[0], servers[1], servers[2]
		replica.follow(t, primary)
		chained.follow(t, replica)

		var waiters []*waiter
		for minReplicas := range 2 {
			p := c.connect(t, &redlatch.Options{MinReplicas: minReplicas}, replica.endpoint())
			mutex := p.Mutex(fmt.Sprint("MinReplicas=", minReplicas))
			mustFailTemporarily(t, mutex, "READONLY")
			waiters = append(waiters, startWaiter(t, redlatch.WaitForReady(mutex)))
		}

		replica.do(t, "REPLICAOF", "NO", "ONE")
		mustTakeTurns(t, waiters)
	})
}

// A managed service fails over by pointing its address at the new primary. Existing connections stay with the
// old one, which now rejects writes. Redis 6 words that error differently.
func TestLeasesSurviveAddressMovingToNewPrimary(t *testing.T) {
	t.Parallel()
	forEachImage(t, func(t *testing.T, config *redistest.Config) {
		servers := startServers(t, 3, config)
		oldPrimary, newPrimary, replica := servers[0], servers[1], servers[2]
		newPrimary.follow(t, oldPrimary)
		replica.follow(t, newPrimary) // acknowledges writes after the failover
		address, err := proxy.Start(oldPrimary.Addr())
		want.NoError(t, err)
		t.Cleanup(address.Close)

		var holders []*holder
		for _, c := range exampleClients {
			for minReplicas := range 2 { // some adapters use other connections for WAIT
				p := c.connect(t, withMinReplicas(minReplicas), endpointAt(address.Addr()))
				holders = append(holders, holdEveryKind(t, p, fmt.Sprint(c.name, "/MinReplicas=", minReplicas)))
			}
		}
		newPrimary.awaitReplicationFrom(t, oldPrimary)

		newPrimary.do(t, "REPLICAOF", "NO", "ONE")
		address.Redirect(newPrimary.Addr())
		if address.Stats().Open < len(holders) {
			t.Fatal("some clients have no connection to the old primary")
		}
		oldPrimary.follow(t, newPrimary)

		rival := goRedisClient.connect(t, nil, newPrimary.endpoint())
		for _, h := range holders {
			h.mustStillHold(t, rival)
		}

		// A pool may still have a connection to the old primary, on which a release would report READONLY.
		redistest.Do(t, oldPrimary.Kill)
		for _, h := range holders {
			h.mustRelease(t)
		}
	})
}

// After FAILOVER, Valkey redirects plain commands but answers scripts with READONLY. Only the locks use these clients.
func TestLeasesFollowValkeyRedirect(t *testing.T) {
	t.Parallel()
	if !slices.Contains(redistest.Images(t), redistest.Valkey81) {
		redistest.Skipf(t, "this test needs %s in a container", redistest.Valkey81)
	}
	servers := startServers(t, 2, &redistest.Config{Image: redistest.Valkey81})
	primary, replica := servers[0], servers[1]
	replica.follow(t, primary)

	doc := readACLDoc(t)
	e := endpointsWith(t, servers, doc.rights, doc.rightsFor(t, "rueidis and valkey-go"),
		doc.rightsFor(t, "Their `EnableRedirect`, on Valkey"), doc.rightsFor(t, "`Options.MinReplicas`"))[0]
	e.EnableRedirect = true

	var holders []*holder
	for _, c := range []client{defaultClient(clients.Rueidis), defaultClient(clients.ValkeyGo)} {
		for minReplicas := range 2 {
			opts := frequentExtensions()
			opts.KeyPrefix, opts.MinReplicas = aclKeyPrefix, minReplicas
			holders = append(holders, holdEveryKind(t, c.connect(t, opts, e), fmt.Sprint(c.name, "/MinReplicas=", minReplicas)))
		}
	}

	for range 2 { // there and back, because later calls take another path through the adapter
		primary.do(t, "FAILOVER")
		primary, replica = replica, primary
		replica.awaitReplicationFrom(t, primary)
		for _, h := range holders {
			awaitExtension(t, h.extended...)
		}
	}

	rival := goRedisClient.connect(t, &redlatch.Options{KeyPrefix: aclKeyPrefix}, primary.endpoint())
	for _, h := range holders {
		h.mustStillHold(t, rival)
		h.mustRelease(t)
	}
}

// Over TLS, no client can see that the server has closed an idle connection until it uses it.
func TestClosedTLSConnectionsFailNoCall(t *testing.T) {
	t.Parallel()
	forEachClient(t, func(t *testing.T, c client) {
		s := startServer(t)
		e := terminateTLS(t, s)
		p := c.connect(t, noPolling(), e)
		lease := mustLock(t, p.Mutex("held"))
		w := startWaiter(t, c.connect(t, noPolling(), e).Mutex("held"))
		awaitWaiters(t, p.Mutex("held"), 1)

		for round := range 3 {
			var wg sync.WaitGroup
			for i := range 50 { // enough to open several connections
				wg.Go(func() {
					if err := tryLockAndRelease(t.Context(), p.Mutex(fmt.Sprint(round, i))); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()

			if s.do(t, "CLIENT", "KILL", "TYPE", "normal") == int64(0) {
				t.Fatal("the server had no connection to close")
			}
			s.do(t, "CLIENT", "KILL", "TYPE", "pubsub")
		}

		mustRelease(t, lease)
		mustRelease(t, w.mustAcquire(t))
	})
}

// terminateTLS puts a TLS proxy in front of s, which needs no certificate files inside a container.
func terminateTLS(t *testing.T, s *server) endpoint {
	certified := httptest.NewTLSServer(nil) // only for its certificate, which is valid for 127.0.0.1
	certified.Close()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: certified.TLS.Certificates})
	want.NoError(t, err)
	t.Cleanup(func() { listener.Close() })

	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	go func() {
		for {
			downstream, err := listener.Accept()
			if err != nil {
				return
			}
			upstream, err := net.Dial("tcp", s.Addr())
			if err != nil {
				downstream.Close()
				continue
			}
			go forward(upstream, downstream)
			go forward(downstream, upstream)
		}
	}()

	e := endpointAt(listener.Addr().String())
	e.TLS = &tls.Config{RootCAs: certified.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
	return e
}

// How many connections a client opens depends on how many batches happen to overlap, so two runs never match
// exactly. What must hold is that the same bound applies whatever the number of TTLs.
func TestWaitersWithDifferentTTLsShareConnections(t *testing.T) {
	t.Parallel()
	const (
		numWaiters     = 200
		maxConnections = tuning.MaxBatchesInFlight + tuning.MaxResendsInFlight + 2
	)
	forEachClient(t, func(t *testing.T, c client) {
		s := startServer(t)
		for _, numTTLs := range []int{1, numWaiters} {
			t.Run(fmt.Sprint(numTTLs, " TTLs"), func(t *testing.T) {
				e := endpointsWith(t, []*server{s}, allRights)[0] // the user name identifies the connections
				p := c.connect(t, nil, e)

				for i := range numWaiters {
					name := fmt.Sprint(e.Username, "/", i)
					s.do(t, "SET", name, "another holder")
					ttl := time.Minute * time.Duration(1+i%numTTLs)
					mutex := p.Mutex(name).With(redlatch.LockOptions{TTL: ttl})
					startWaiter(t, mutex)
				}
				eventually(t, "all waiters are queued and subscribed", func() bool {
					queues := s.control.Keys(t.Context(), e.Username+"/*:redlatch:queue").Val()
					_, subscriptions := countConnections(t, s, e.Username)
					return len(queues) == numWaiters && subscriptions > 0
				})

				connections, subscriptions := countConnections(t, s, e.Username)
				t.Logf("%d connections, of which %d subscribed", connections, subscriptions)
				if connections > maxConnections || subscriptions != 1 {
					t.Errorf("want at most %d connections, and one subscription", maxConnections)
				}
			})
		}
	})
}

func countConnections(t *testing.T, s *server, username string) (connections, subscriptions int) {
	for line := range strings.Lines(s.control.ClientList(t.Context()).Val()) {
		fields := strings.Fields(line)
		if !slices.Contains(fields, "user="+username) {
			continue
		}
		connections++
		if slices.Contains(fields, "sub=1") {
			subscriptions++
		}
	}
	return connections, subscriptions
}
