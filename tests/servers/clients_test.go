package servers_test

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/tests/clients"
)

type endpoint = clients.Endpoint

func endpointAt(addr string) endpoint { return endpoint{Addrs: []string{addr}} }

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
	goRedisClient = defaultClient(clients.GoRedis)
	redigoClient  = defaultClient(clients.Redigo)

	clusterClients = []client{goRedisClient, defaultClient(clients.Rueidis), defaultClient(clients.ValkeyGo)}
	allClients     = append(slices.Clip(clusterClients), redigoClient)
)

// defaultClient returns the named client with its default settings.
func defaultClient(name string) client {
	return client{name, func(t testing.TB, e endpoint) core.Scripter {
		t.Helper()
		node, closeClient, err := clients.Dial(name, e)
		want.NoError(t, err)
		t.Cleanup(closeClient)
		return node
	}}
}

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
