package servers_test

// A server that is slow looks like one whose connections have died silently. A holder must get past such connections
// within the grace period, and yet open few new ones in a stall.

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	rueidisclient "github.com/redis/rueidis"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/adapters/rueidis"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/testkit/proxy"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/tests/clients"
)

func startProxy(t *testing.T, s *server) *proxy.Proxy {
	p, err := proxy.Start(s.Addr())
	want.NoError(t, err)
	t.Cleanup(p.Close)
	return p
}

// holdQuietly returns a lease that is only checked, and never extended.
func holdQuietly(t *testing.T, node core.Scripter) *redlatch.Lease {
	return mustLock(t, newProvider(t, &redlatch.Options{Expiry: time.Hour}, node).Mutex("held"))
}

// stall holds back the traffic for the given time, and returns how many connections were opened meanwhile.
func stall(p *proxy.Proxy, length time.Duration) (opened int) {
	before := p.Stats().Accepted
	p.Stall(proxy.Both)
	defer p.Resume()
	time.Sleep(length)
	return p.Stats().Accepted - before
}

func TestQuietHolderOpensFewConnectionsInAStall(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	wrapper := client{"wrapper that embeds go-redis", func(t testing.TB, e endpoint) core.Scripter {
		return goredis.New(struct{ *redis.Client }{newGoRedis(t, &redis.Options{Addr: e.Addrs[0], DB: e.Database})})
	}}

	shared := client{"go-redis that the application is using", func(t testing.TB, e endpoint) core.Scripter {
		const idle = 40 // enough for the commands that are sent during the stall
		c := newGoRedis(t, &redis.Options{Addr: e.Addrs[0], DB: e.Database, PoolSize: idle, MinIdleConns: idle})
		eventually(t, "the pool is filled", func() bool { return c.PoolStats().IdleConns == idle })
		go func() {
			for backoff.Sleep(t.Context(), 100*time.Millisecond) {
				go c.Get(t.Context(), "key")
			}
		}()
		return goredis.New(c)
	}}

	for database, c := range append([]client{wrapper, shared}, allClients...) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p := startProxy(t, s)
			lease := holdQuietly(t, c.dial(t, endpoint{Addrs: []string{p.Addr()}, Database: database}))

			// Three are usual. On a busy machine, a copy can be sent before the previous one has begun to dial.
			if opened := stall(p, 3*time.Second); opened < 1 || opened > 7 {
				t.Errorf("the holder has opened %d connections, want 1 to 7", opened)
			}
			mustRelease(t, lease)
		})
	}
}

// A silentMove is a server that vanishes without closing its connections, and an empty one that takes its address.
type silentMove struct {
	first, next *server
	holderProxy *proxy.Proxy // the holder must connect through this
}

func newSilentMove(t *testing.T, first *server) *silentMove {
	m := &silentMove{first, startServer(t), startProxy(t, first)}
	m.holderProxy.Mark("EVAL")
	return m
}

// mustStopHolder carries out the move, which must kill at least minDead of the holder's connections. The lease must end
// before a rival gets its lock.
func (m *silentMove) mustStopHolder(t *testing.T, lease *redlatch.Lease, minDead int) {
	t.Helper()
	defer m.holderProxy.Cut() // rueidis takes a second to close each dead connection
	rivalProxy := startProxy(t, m.first)
	rival := goRedisClient.connect(t, nil, endpointAt(rivalProxy.Addr())).Mutex(lease.Name())
	mustBeRefused(t, rival)

	// Half of the wait for the next check is left as a margin for a busy machine. The simulation has no margin.
	requests := m.holderProxy.Stats().Marked
	eventually(t, "the holder sends a check", func() bool { return m.holderProxy.Stats().Marked > requests })
	time.Sleep(500 * time.Millisecond)

	m.holderProxy.Redirect(m.next.Addr())
	if dead := m.holderProxy.Forget(); dead < minDead {
		t.Fatalf("%d connections have died, want at least %d", dead, minDead)
	}
	rivalProxy.Redirect(m.next.Addr())
	rivalProxy.Cut()

	mustLock(t, rival)
	if cause := context.Cause(lease.Context()); !errors.Is(cause, redlatch.ErrLost) {
		t.Errorf("the rival has got the lock, and the holder's cause is %v", cause)
	}
}

// fillPool leaves count idle connections in the pool that block uses. It must send a command that waits for a second.
func (m *silentMove) fillPool(t *testing.T, count int, block func()) {
	t.Helper()
	eventually(t, "the pool is filled", func() bool {
		var calls sync.WaitGroup
		for range count {
			calls.Go(block)
		}
		calls.Wait()
		return m.holderProxy.Stats().Open >= count
	})
}

// Checks docs/guarantees.md#a-holder-stops-within-the-grace-period.
func TestHolderGetsPastDeadConnections(t *testing.T) {
	t.Parallel()
	for _, dead := range []int{1, 10} {
		t.Run(fmt.Sprint(dead), func(t *testing.T) {
			t.Parallel()
			forEachClient(t, func(t *testing.T, c client) {
				m := newSilentMove(t, startServer(t))
				node := c.dial(t, endpoint{Addrs: []string{m.holderProxy.Addr()}, MaxIdle: dead})

				pooled := dead
				if hasSharedConnection := c.name == clients.Rueidis || c.name == clients.ValkeyGo; hasSharedConnection {
					pooled--
				}
				calls := []core.Call{{Command: "EVAL", Script: "return 0", Keys: []string{"key"}}}
				m.fillPool(t, pooled, func() {
					_, _, _ = node.(core.ReplicaWaiter).PipelineAndWait(testContext(t), calls, 1, time.Second)
				})
				m.mustStopHolder(t, holdQuietly(t, node), dead)
			})
		})
	}
}

func newRueidis(t *testing.T, opts rueidisclient.ClientOption) rueidisclient.Client {
	c, err := rueidisclient.NewClient(opts)
	want.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// The adapter has never seen these connections.
func TestHolderGetsPastDeadConnectionsThatTheApplicationOpenedInRueidis(t *testing.T) {
	t.Parallel()
	const dead = 6
	for _, usesOnlyPool := range []bool{false, true} {
		t.Run(fmt.Sprintf("DisableAutoPipelining=%t", usesOnlyPool), func(t *testing.T) {
			t.Parallel()
			m := newSilentMove(t, startServer(t))
			c := newRueidis(t, rueidisclient.ClientOption{
				InitAddress: []string{m.holderProxy.Addr()}, DisableAutoPipelining: usesOnlyPool,
			})
			m.fillPool(t, dead, func() { c.Do(t.Context(), c.B().Blpop().Key("list").Timeout(1).Build()) })
			m.mustStopHolder(t, holdQuietly(t, rueidis.New(c)), dead)
		})
	}
}

// A dial function that drops its context hides the dials, so the stall gets all ten copies of a check.
func TestHolderGetsPastDeadConnectionsAfterAStallWithRueidisAndSentinel(t *testing.T) {
	t.Parallel()
	g := startSentinelGroup(t, 2)
	m := newSilentMove(t, g.primary)
	c := newRueidis(t, rueidisclient.ClientOption{
		InitAddress: g.Addrs(), Sentinel: rueidisclient.SentinelOption{MasterSet: g.Name()},
		DialCtxFn: func(_ context.Context, addr string, dialer *net.Dialer, _ *tls.Config) (net.Conn, error) {
			if addr == g.primary.Addr() {
				addr = m.holderProxy.Addr()
			}
			return dialer.Dial("tcp", addr)
		},
	})
	lease := holdQuietly(t, rueidis.New(c))

	// With a delay in place of a stall, the check is answered well before its copies are.
	before := m.holderProxy.Stats()
	m.holderProxy.Delay(1500 * time.Millisecond)
	eventually(t, "the copies have dialed", func() bool { return m.holderProxy.Stats().Accepted >= before.Accepted+8 })
	m.holderProxy.Delay(0)

	eventually(t, "most of those are closed", func() bool { return m.holderProxy.Stats().Open < before.Open+6 })
	m.mustStopHolder(t, lease, 1)
}

func newGoRedis(t testing.TB, opts *redis.Options) *redis.Client {
	c := redis.NewClient(opts)
	t.Cleanup(func() { c.Close() })
	return c
}

// A spillingClient is a go-redis client whose dials can be made to fail or hang, so that its pipelines spill from their
// own pool into the main one.
type spillingClient struct {
	*redis.Client
	t            *testing.T
	failsDials   atomic.Bool
	dialsToHang  atomic.Int32 // they hang until the test ends
	hangingDials atomic.Int32
}

func (c *spillingClient) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if c.hangingDials.Load() < c.dialsToHang.Load() {
		c.hangingDials.Add(1)
		<-c.t.Context().Done()
		return nil, net.ErrClosed
	}
	if c.failsDials.Load() {
		return nil, errors.New("the dial has failed")
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

func (c *spillingClient) pipeline(args ...any) {
	pipe := c.Pipeline()
	pipe.Do(c.t.Context(), args...)
	_, _ = pipe.Exec(c.t.Context())
}

// hangDials starts pipelines one by one, each of which stays in a dial.
func (c *spillingClient) hangDials(count int) {
	for range count {
		hanging := c.dialsToHang.Add(1)
		go c.pipeline("PING")
		eventually(c.t, "a dial hangs", func() bool { return c.hangingDials.Load() == hanging })
	}
}

// The pool replaces each idle connection that a copy takes, and the next copy still gets a dead one.
func TestHolderGetsPastDeadConnectionsWhileGoRedisDialsInAdvance(t *testing.T) {
	t.Parallel()
	const idle = 5
	m := newSilentMove(t, startServer(t))
	c := newGoRedis(t, &redis.Options{
		Addr: m.holderProxy.Addr(), PipelinePoolSize: 20, PipelineMinIdleConns: idle, PoolFIFO: true,
	})
	eventually(t, "the pool is filled", func() bool { return c.PoolStats().PipelineStats.IdleConns == idle })
	m.mustStopHolder(t, holdQuietly(t, goredis.New(c)), idle)
}

// Nothing is dialed, although the statistics of the pool for pipelines show room in each case, and misses in the last
// two.
func TestHolderGetsPastDeadConnectionsOfTheMainPoolOfGoRedis(t *testing.T) {
	t.Parallel()
	const dead = 9
	for name, tt := range map[string]struct {
		maxConcurrentDials int
		causeSpills        func(c *spillingClient)
	}{
		"six dials hang": {causeSpills: func(c *spillingClient) {
			const busy = redis.DefaultPipelinePoolSize - 6
			c.hangDials(6)
			for range busy {
				go c.pipeline("BLPOP", "list", 0)
			}
			eventually(c.t, "the pool is full", func() bool { return c.PoolStats().PipelineStats.TotalConns == busy })
		}},
		"the circuit breaker is open": {causeSpills: func(c *spillingClient) {
			c.failsDials.Store(true)
			for range redis.DefaultPipelinePoolSize {
				c.pipeline("PING")
			}
			c.dialsToHang.Add(1)
			eventually(c.t, "the breaker's own dial hangs", func() bool { return c.hangingDials.Load() == 1 })
			c.failsDials.Store(false)
		}},
		"MaxConcurrentDials": {maxConcurrentDials: 2, causeSpills: func(c *spillingClient) { c.hangDials(2) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, c := newSilentMove(t, startServer(t)), &spillingClient{t: t}
			c.Client = newGoRedis(t, &redis.Options{
				Addr: m.holderProxy.Addr(), Dialer: c.dial, MaxConcurrentDials: tt.maxConcurrentDials,
				PoolSize: 20, DialerRetries: 1, ReadTimeout: waitLimit,
			})
			m.fillPool(t, dead, func() { c.BLPop(t.Context(), time.Second, "list") })
			tt.causeSpills(c)

			lease := holdQuietly(t, goredis.New(c.Client))
			misses := c.PoolStats().Misses
			m.mustStopHolder(t, lease, dead)
			if c.PoolStats().Misses == misses {
				t.Error("the checks have not used up the main pool")
			}
		})
	}
}
