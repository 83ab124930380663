package goredis_test

import (
	"context"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/conformance"
	"github.com/redlatch/redlatch/core"
)

func TestConformance(t *testing.T) {
	runSuite(t, nil, func(addr string) redis.UniversalClient { return redis.NewClient(&redis.Options{Addr: addr}) })
}

// TestConformanceWithOptions changes every option that affects the adapter at once.
func TestConformanceWithOptions(t *testing.T) {
	skipIfShort(t)
	runSuite(t, nil, func(addr string) redis.UniversalClient {
		return wrapper{redis.NewClient(&redis.Options{
			Addr:                  addr,
			Protocol:              2,
			ContextTimeoutEnabled: true,
			MinIdleConns:          2,
			PoolFIFO:              true,
			PoolSize:              20,
			MaxActiveConns:        6,
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, addr)
				return opaqueConn{conn}, err
			},
		})}
	})
}

// An opaqueConn hides its socket, as TLS does, so the client cannot see that the server has closed it.
type opaqueConn struct{ net.Conn }

// TestConformanceOfClusterClient puts a cluster client through the faults that need a proxy.
func TestConformanceOfClusterClient(t *testing.T) {
	skipIfShort(t)
	opts := &conformance.Options{Waive: map[string]string{
		"Pipeliner/RouteNamesTheServer": "a cluster client names its server even if there is only one",
		"Faults/FormerPrimary":          "in a real cluster, a former primary replies MOVED",
	}}
	runSuite(t, opts, func(addr string) redis.UniversalClient { return newOneShardClient(addr) })
}

// newOneShardClient returns a cluster client that sends every slot to the standalone server at addr.
func newOneShardClient(addr string) *redis.ClusterClient {
	return redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{addr},
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{Start: 0, End: 16383, Nodes: []redis.ClusterNode{{Addr: addr}}}}, nil
		},
	})
}

func runSuite(t *testing.T, opts *conformance.Options, newClient func(addr string) redis.UniversalClient) {
	t.Parallel()
	conformance.Run(t, serverAddrs(t), func(t *testing.T, addr string) core.Scripter {
		client := newClient(addr)
		t.Cleanup(func() { client.Close() })
		return goredis.New(client)
	}, opts)
}

func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("-short tests only a client with the default options")
	}
}
