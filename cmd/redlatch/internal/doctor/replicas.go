package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch/internal/failure"
)

// These settings say how long a primary may be silent before a failover starts.
const (
	sentinelTimeout = "down-after-milliseconds"
	clusterTimeout  = "cluster-node-timeout"
)

// querySentinels asks each Sentinel for the primary's replicas and its timeout. A Sentinel that is new or has been
// reset knows only the connected replicas, so it takes the longest list. It also takes the highest timeout.
func (p *prober) querySentinels(ctx context.Context, f *facts) {
	var hasList bool
	var lastErr error
	for _, addr := range p.sentinel.SentinelAddrs {
		replicas, err := p.listReplicas(ctx, addr)
		if err != nil {
			lastErr = fmt.Errorf("%s: %w", addr, err)

			// A Sentinel that is down, or does not monitor the primary, has no part in a failover.
			if reply := failure.Reply(err); reply != "" && !strings.HasPrefix(reply, "ERR No such master") {
				f.failoverTimeoutErr = lastErr
			}
			continue
		}
		hasList = true

		var addrs []string
		for _, replica := range replicas {
			addrs = append(addrs, net.JoinHostPort(replica["ip"], replica["port"]))
			timeout := fields(replica).milliseconds(sentinelTimeout) // the same as for the primary
			f.failoverTimeout = max(f.failoverTimeout, timeout)
		}
		if len(addrs) >= len(f.knownReplicas) {
			f.knownReplicas = addrs
		}
	}

	if !hasList {
		f.failoverTimeoutErr = cmp.Or(f.failoverTimeoutErr, lastErr)
		f.knownReplicasErr = f.failoverTimeoutErr
	}
}

// listReplicas returns what one Sentinel knows about each replica.
func (p *prober) listReplicas(ctx context.Context, sentinelAddr string) ([]map[string]string, error) {
	sentinel := openSentinel(p.sentinel, sentinelAddr)
	defer sentinel.Close()
	return sentinel.Replicas(ctx, p.sentinel.MasterName).Result()
}

// findPrimary returns the primary's address according to the first Sentinel that knows it, or "" if none does.
func findPrimary(ctx context.Context, opts *redis.FailoverOptions) string {
	for _, addr := range opts.SentinelAddrs {
		sentinel := openSentinel(opts, addr)
		hostAndPort := sentinel.GetMasterAddrByName(ctx, opts.MasterName).Val() // the probes report any error
		sentinel.Close()
		if len(hostAndPort) == 2 {
			return net.JoinHostPort(hostAndPort[0], hostAndPort[1])
		}
	}
	return ""
}

func openSentinel(opts *redis.FailoverOptions, addr string) *redis.SentinelClient {
	return redis.NewSentinelClient(&redis.Options{
		Addr:              addr,
		Dialer:            opts.Dialer, // which also has the TLS configuration
		Username:          opts.SentinelUsername,
		Password:          opts.SentinelPassword,
		AuthEmptyPassword: opts.SentinelAuthEmptyPassword,
		DialerRetries:     opts.DialerRetries,
		MaxRetries:        opts.MaxRetries,
		DialTimeout:       opts.DialTimeout,
		ReadTimeout:       opts.ReadTimeout,
	})
}

func (p *prober) readClusterTimeout(ctx context.Context) (time.Duration, error) {
	config, err := p.client.ConfigGet(ctx, clusterTimeout).Result()
	if err == nil && config[clusterTimeout] == "" {
		err = errors.New("CONFIG GET omits it")
	}
	return fields(config).milliseconds(clusterTimeout), err
}

// parseOwnReplicas returns the addresses of a server's replicas, given its reply to CLUSTER NODES.
func parseOwnReplicas(members string) []string {
	var ownID string
	addrsByPrimary := map[string][]string{}
	for line := range strings.Lines(members) {
		var id, addr, flags, primaryID string
		if _, err := fmt.Sscan(line, &id, &addr, &flags, &primaryID); err != nil {
			continue
		}
		if strings.Contains(flags, "myself") {
			ownID = id
		}
		addr, _, _ = strings.Cut(addr, "@") // the port of the cluster bus follows
		addrsByPrimary[primaryID] = append(addrsByPrimary[primaryID], addr)
	}
	return addrsByPrimary[ownID]
}
