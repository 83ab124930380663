package servers_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/valkey-io/valkey-go"

	"github.com/redlatch/redlatch"
	goredisadapter "github.com/redlatch/redlatch/adapters/goredis"
	redigoadapter "github.com/redlatch/redlatch/adapters/redigo"
	rueidisadapter "github.com/redlatch/redlatch/adapters/rueidis"
	valkeyadapter "github.com/redlatch/redlatch/adapters/valkeygo"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/observe"
)

// An endpoint is what a client needs to know about one deployment. Every other option keeps its default.
type endpoint struct {
	addrs       []string
	primaryName string // set if addrs are Sentinels
	isCluster   bool

	username, password string
	database           int
	tls                *tls.Config
}

func endpointAt(addr string) endpoint { return endpoint{addrs: []string{addr}} }

func (s *server) endpoint() endpoint { return endpointAt(s.Addr()) }

func endpointsOf(servers []*server) (endpoints []endpoint) {
	for _, s := range servers {
		endpoints = append(endpoints, s.endpoint())
	}
	return endpoints
}

// A client is one of the Redis client libraries that have an adapter.
type client struct {
	name string
	dial func(testing.TB, endpoint) core.Scripter
}

var (
	goRedisClient = client{"go-redis", dialGoRedis}

	// redigo does not support Redis Cluster.
	clusterClients = []client{goRedisClient, {"rueidis", dialRueidis}, {"valkey-go", dialValkey}}
	allClients     = append(slices.Clip(clusterClients), client{"redigo", dialRedigo})
)

// connect returns a provider with new connections, as another process would have. Each endpoint is one node.
func (c client) connect(t testing.TB, opts *redlatch.Options, endpoints ...endpoint) *redlatch.Provider {
	t.Helper()
	var nodes []core.Scripter
	for _, e := range endpoints {
		nodes = append(nodes, c.dial(t, e))
	}
	return newProvider(t, opts, nodes...)
}

// forEachClient runs test as a parallel subtest for each client.
func forEachClient(t *testing.T, test func(*testing.T, client)) {
	for _, c := range allClients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			test(t, c)
		})
	}
}

func dialGoRedis(t testing.TB, e endpoint) core.Scripter {
	c := redis.NewUniversalClient(&redis.UniversalOptions{
		Addrs: slices.Clone(e.addrs), MasterName: e.primaryName, IsClusterMode: e.isCluster,
		Username: e.username, Password: e.password, DB: e.database, TLSConfig: e.tls,
	})
	t.Cleanup(func() { c.Close() })
	return goredisadapter.New(c)
}

func dialRueidis(t testing.TB, e endpoint) core.Scripter {
	t.Helper()
	c, err := rueidis.NewClient(rueidis.ClientOption{
		InitAddress: slices.Clone(e.addrs), Sentinel: rueidis.SentinelOption{MasterSet: e.primaryName},
		Username: e.username, Password: e.password, SelectDB: e.database, TLSConfig: e.tls,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return rueidisadapter.New(c)
}

func dialValkey(t testing.TB, e endpoint) core.Scripter {
	t.Helper()
	c, err := valkey.NewClient(valkey.ClientOption{
		InitAddress: slices.Clone(e.addrs), Sentinel: valkey.SentinelOption{MasterSet: e.primaryName},
		Username: e.username, Password: e.password, SelectDB: e.database, TLSConfig: e.tls,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return valkeyadapter.New(c)
}

func dialRedigo(t testing.TB, e endpoint) core.Scripter {
	dial := func(ctx context.Context) (conn redigo.Conn, err error) {
		addr := e.addrs[0]
		if e.primaryName != "" {
			if addr, err = lookUpPrimary(ctx, e); err != nil {
				return nil, err
			}
		}
		return redigo.DialContext(ctx, "tcp", addr,
			redigo.DialUsername(e.username), redigo.DialPassword(e.password), redigo.DialDatabase(e.database),
			redigo.DialUseTLS(e.tls != nil), redigo.DialTLSConfig(e.tls))
	}

	// By default a pool keeps no connections at all. This is the size in redigo's own example.
	pool := &redigo.Pool{MaxIdle: 3, DialContext: dial}
	t.Cleanup(func() { pool.Close() })
	return redigoadapter.New(pool)
}

// lookUpPrimary asks each Sentinel in turn for the primary's address, which redigo leaves to the application.
func lookUpPrimary(ctx context.Context, e endpoint) (string, error) {
	var failures []error
	for _, sentinelAddr := range e.addrs {
		addr, err := askSentinel(ctx, sentinelAddr, e.primaryName)
		if err == nil {
			return addr, nil
		}
		failures = append(failures, err)
	}
	return "", fmt.Errorf("no Sentinel names the primary: %v", failures)
}

func askSentinel(ctx context.Context, sentinelAddr, name string) (string, error) {
	const timeout = time.Second
	conn, err := redigo.DialContext(ctx, "tcp", sentinelAddr,
		redigo.DialConnectTimeout(timeout), redigo.DialReadTimeout(timeout))
	if err != nil {
		return "", err
	}
	defer conn.Close()

	hostAndPort, err := redigo.Strings(conn.Do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name))
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(hostAndPort[0], hostAndPort[1]), nil
}

// connectSubscribed returns a provider whose waiters are woken only by notifications. Its subscription is
// already open, because opening one also makes waiters retry.
func connectSubscribed(t *testing.T, c client, e endpoint) *redlatch.Provider {
	t.Helper()
	var subscribed atomic.Bool
	opts := noPolling()
	opts.Observer = func(event observe.Event) {
		if event.Kind == observe.Subscribed {
			subscribed.Store(true)
		}
	}
	p := c.connect(t, opts, e)

	mustLock(t, p.Mutex(t.Name())).ReleaseRequested() // subscribes for as long as the lease is held
	eventually(t, "the provider has subscribed", subscribed.Load)
	return p
}
