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
	var subscriptions atomic.Int64
	opts := noPolling()
	opts.Observer = countEvents(observe.Subscribed, &subscriptions)
	p := c.connect(t, opts, e)

	mustLock(t, p.Mutex(t.Name())).ReleaseRequested() // subscribes for as long as the lease is held
	eventually(t, "the provider has subscribed", func() bool { return subscriptions.Load() > 0 })
	return p
}

// startQueuedWaiter calls Lock on a mutex of a new provider, and returns at the call's Waiting event. Lock rides out an
// outage only from then on, whereas awaitWaiters can return before the call has got the server's reply.
func (c client) startQueuedWaiter(t *testing.T, opts redlatch.Options, e endpoint, name string) *waiter {
	t.Helper()
	var waits atomic.Int64
	opts.Observer = countEvents(observe.Waiting, &waits)
	w := startWaiter(t, c.connect(t, &opts, e).Mutex(name))
	eventually(t, "Lock of "+name+" is waiting", func() bool {
		w.mustBeWaiting(t)
		return waits.Load() > 0
	})
	return w
}

// countEvents returns an observer that counts the events of one kind.
func countEvents(kind observe.Kind, count *atomic.Int64) func(observe.Event) {
	return func(e observe.Event) {
		if e.Kind == kind {
			count.Add(1)
		}
	}
}
