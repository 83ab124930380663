// Package adapter connects a workload to real servers through any of the supported Redis clients.
package adapter

import (
	"context"
	"fmt"
	"testing"
	"time"

	redigoclient "github.com/gomodule/redigo/redis"
	goredisclient "github.com/redis/go-redis/v9"
	rueidisclient "github.com/redis/rueidis"
	valkeyclient "github.com/valkey-io/valkey-go"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/adapters/redigo"
	"github.com/redlatch/redlatch/adapters/rueidis"
	"github.com/redlatch/redlatch/adapters/valkeygo"
	"github.com/redlatch/redlatch/tests/workload"
)

// The names of the Redis clients.
const (
	GoRedis  = "go-redis"
	Redigo   = "redigo" // for standalone servers only
	Rueidis  = "rueidis"
	ValkeyGo = "valkey-go"
)

// All lists the Redis clients.
var All = []string{GoRedis, Redigo, Rueidis, ValkeyGo}

// sentinelRefresh is how often rueidis and valkey-go look for a new primary, in case they have missed the event.
const sentinelRefresh = time.Second

// A Node says where to find one Redis deployment.
type Node struct {
	Addrs   []string // of a standalone server, of the sentinels, or of a cluster's servers
	Primary string   // the name by which the sentinels know the primary
}

// Dial returns a Scripter on a new client, and a function that closes the client. The client has its default
// settings, unless tuned is set. Then it has the other settings that change how it behaves under faults. They do
// not include AlwaysPipelining, which the adapters' documentation warns against.
func Dial(client string, node Node, tuned bool) (s redlatch.Scripter, closeClient func(), err error) {
	switch client {
	case GoRedis:
		opts := &goredisclient.UniversalOptions{Addrs: node.Addrs, MasterName: node.Primary}
		if tuned {
			opts.Protocol, opts.ContextTimeoutEnabled = 2, true
		}
		c := goredisclient.NewUniversalClient(opts)
		return goredis.New(c), func() { _ = c.Close() }, nil

	case Redigo:
		pool := &redigoclient.Pool{MaxIdle: 16, MaxActive: 64, Wait: tuned}
		pool.DialContext = func(ctx context.Context) (redigoclient.Conn, error) {
			return redigoclient.DialContext(ctx, "tcp", node.Addrs[0])
		}
		return redigo.New(pool), func() { _ = pool.Close() }, nil

	case Rueidis:
		opts := rueidisclient.ClientOption{InitAddress: node.Addrs, DisableCache: tuned}
		opts.Sentinel.MasterSet, opts.Sentinel.TopologyRefreshInterval = node.Primary, sentinelRefresh
		c, err := rueidisclient.NewClient(opts)
		if err != nil {
			return nil, nil, err
		}
		return rueidis.New(c), c.Close, nil

	case ValkeyGo:
		opts := valkeyclient.ClientOption{InitAddress: node.Addrs, DisableCache: tuned}
		opts.Sentinel.MasterSet, opts.Sentinel.TopologyRefreshInterval = node.Primary, sentinelRefresh
		c, err := valkeyclient.NewClient(opts)
		if err != nil {
			return nil, nil, err
		}
		return valkeygo.New(c), c.Close, nil

	default:
		return nil, nil, fmt.Errorf("unknown Redis client %q", client)
	}
}

// Commands returns a function that runs commands on the server at addr, until the test ends.
func Commands(tb testing.TB, addr string) workload.CommandFunc {
	client := goredisclient.NewClient(&goredisclient.Options{Addr: addr, ReadTimeout: time.Minute})
	tb.Cleanup(func() { _ = client.Close() })

	return func(args ...string) (any, error) {
		words := make([]any, len(args))
		for i, arg := range args {
			words[i] = arg
		}
		return client.Do(context.Background(), words...).Result()
	}
}
