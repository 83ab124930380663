// Package clients connects tests and benchmarks to real servers through any of the supported Redis clients.
package clients

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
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
)

// The names of the Redis clients.
const (
	GoRedis  = "go-redis"
	Redigo   = "redigo" // does not support Redis Cluster
	Rueidis  = "rueidis"
	ValkeyGo = "valkey-go"
)

// All lists the Redis clients.
var All = []string{GoRedis, Redigo, Rueidis, ValkeyGo}

// An Endpoint says how to connect to one deployment. Every other option of the client keeps its default.
type Endpoint struct {
	Addrs       []string
	PrimaryName string // set if Addrs are Sentinels
	IsCluster   bool

	Username, Password string
	Database           int
	TLS                *tls.Config `json:"-"` // the chaos test sends the other fields to its workers

	// MaxIdle is the size of redigo's pool, which would otherwise keep no connections. The default is 3, as in
	// redigo's own example.
	MaxIdle int

	// SentinelRefresh is how often rueidis and valkey-go look for a new primary, in case they have missed the event.
	SentinelRefresh time.Duration

	// EnableRedirect makes rueidis and valkey-go follow the REDIRECT of a Valkey replica.
	EnableRedirect bool

	// ReadsFromReplicas makes rueidis and valkey-go send read-only commands to the replicas of a Cluster.
	ReadsFromReplicas bool

	// Tuned selects the settings that change how a client behaves under faults.
	Tuned bool
}

// Dial returns a Scripter on a new client, and a function that closes the client.
func Dial(client string, e Endpoint) (s redlatch.Scripter, closeClient func(), err error) {
	addrs := slices.Clone(e.Addrs) // some clients reorder them

	switch client {
	case GoRedis:
		opts := &goredisclient.UniversalOptions{
			Addrs: addrs, MasterName: e.PrimaryName, IsClusterMode: e.IsCluster,
			Username: e.Username, Password: e.Password, DB: e.Database, TLSConfig: e.TLS,
		}
		if e.Tuned {
			opts.Protocol, opts.ContextTimeoutEnabled = 2, true
		}
		c := goredisclient.NewUniversalClient(opts)
		return goredis.New(c), func() { _ = c.Close() }, nil

	case Redigo:
		pool := &redigoclient.Pool{MaxIdle: cmp.Or(e.MaxIdle, 3), DialContext: e.dialRedigo}
		if e.Tuned {
			pool.MaxActive, pool.Wait = 64, true
		}
		return redigo.New(pool), func() { _ = pool.Close() }, nil

	case Rueidis:
		opts := rueidisclient.ClientOption{
			InitAddress: addrs, DisableCache: e.Tuned,
			Standalone: rueidisclient.StandaloneOption{EnableRedirect: e.EnableRedirect},
			Sentinel:   rueidisclient.SentinelOption{MasterSet: e.PrimaryName, TopologyRefreshInterval: e.SentinelRefresh},
			Username:   e.Username, Password: e.Password, SelectDB: e.Database, TLSConfig: e.TLS,
		}
		if e.ReadsFromReplicas {
			opts.SendToReplicas = func(cmd rueidisclient.Completed) bool { return cmd.IsReadOnly() }
		}
		c, err := rueidisclient.NewClient(opts)
		if err != nil {
			return nil, nil, err
		}
		return rueidis.New(c), c.Close, nil

	case ValkeyGo:
		opts := valkeyclient.ClientOption{
			InitAddress: addrs, DisableCache: e.Tuned,
			Standalone: valkeyclient.StandaloneOption{EnableRedirect: e.EnableRedirect},
			Sentinel:   valkeyclient.SentinelOption{MasterSet: e.PrimaryName, TopologyRefreshInterval: e.SentinelRefresh},
			Username:   e.Username, Password: e.Password, SelectDB: e.Database, TLSConfig: e.TLS,
		}
		if e.ReadsFromReplicas {
			opts.SendToReplicas = func(cmd valkeyclient.Completed) bool { return cmd.IsReadOnly() }
		}
		c, err := valkeyclient.NewClient(opts)
		if err != nil {
			return nil, nil, err
		}
		return valkeygo.New(c), c.Close, nil

	default:
		return nil, nil, fmt.Errorf("unknown Redis client %q", client)
	}
}

func (e Endpoint) dialRedigo(ctx context.Context) (conn redigoclient.Conn, err error) {
	addr := e.Addrs[0]
	if e.PrimaryName != "" {
		if addr, err = e.LookUpPrimary(ctx); err != nil {
			return nil, err
		}
	}
	return redigoclient.DialContext(ctx, "tcp", addr,
		redigoclient.DialUsername(e.Username), redigoclient.DialPassword(e.Password), redigoclient.DialDatabase(e.Database),
		redigoclient.DialUseTLS(e.TLS != nil), redigoclient.DialTLSConfig(e.TLS))
}

// LookUpPrimary asks each Sentinel in turn for the primary's address, which redigo leaves to the application.
func (e Endpoint) LookUpPrimary(ctx context.Context) (string, error) {
	var failures []error
	for _, sentinelAddr := range e.Addrs {
		addr, err := askSentinel(ctx, sentinelAddr, e.PrimaryName)
		if err == nil {
			return addr, nil
		}
		failures = append(failures, err)
	}
	return "", fmt.Errorf("no Sentinel names the primary: %v", failures)
}

func askSentinel(ctx context.Context, sentinelAddr, name string) (string, error) {
	const timeout = time.Second
	conn, err := redigoclient.DialContext(ctx, "tcp", sentinelAddr,
		redigoclient.DialConnectTimeout(timeout), redigoclient.DialReadTimeout(timeout))
	if err != nil {
		return "", err
	}
	defer conn.Close()

	hostAndPort, err := redigoclient.Strings(conn.Do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name))
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(hostAndPort[0], hostAndPort[1]), nil
}
