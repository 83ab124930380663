package servers_test

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/conformance/redistest"
)

// go-redis reloads its slot map from a random server, and by default dials one that has vanished for 25 s.
func TestLeasesSurviveReloadFromVanishedClusterPrimary(t *testing.T) {
	t.Parallel()
	cluster := startReplicatedCluster(t, 3*time.Second)
	primary, replica, tag := cluster.primaries[0], cluster.replicas[0], shardTags[0]

	var hasVanished atomic.Bool
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != primary.Addr() || !hasVanished.Load() {
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
		select {
		case <-ctx.Done():
		case <-t.Context().Done():
		}
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
	}

	opts := frequentExtensions()
	opts.Expiry = 24 * time.Second // less than go-redis would spend dialing

	var leases []*redlatch.Lease
	var steerings []*reloadSteering
	for name, clientOpts := range map[string]*redis.ClusterOptions{
		// The adapter starts the reload, and abandons it.
		"defaults": {},

		// The client starts the reload by itself, so it needs the setting that the adapter documents.
		"periodic reload": {ClusterStateReloadInterval: time.Millisecond, DialerRetries: 1},
	} {
		clientOpts.Addrs, clientOpts.Dialer = cluster.endpoint().Addrs, dial
		c := redis.NewClusterClient(clientOpts)
		t.Cleanup(func() { c.Close() })

		steerings = append(steerings, newReloadSteering(c, primary.Addr()))
		leases = append(leases, mustLock(t, newProvider(t, opts, goredis.New(c)).Mutex(tag+name)))
	}
	replica.awaitReplicationFrom(t, primary)

	hasVanished.Store(true)
	redistest.Do(t, primary.Kill) // closes the pooled connections, so that a reload has to dial
	for _, s := range steerings {
		s.isActive.Store(true)
	}

	validAtFailure := time.Now().Add(opts.Expiry)
	awaitValidityBeyond(t, validAtFailure, leases...) // only the new primary can extend them
	for _, s := range steerings {
		if s.isActive.Load() {
			t.Error("a client has not asked the vanished primary for the slot map")
		}
	}
	mustRelease(t, leases...)
}

// A reloadSteering makes a cluster client ask one particular server for the slot map. While it is active, the
// other servers refuse that request. It becomes inactive once the target has been asked.
type reloadSteering struct{ isActive atomic.Bool }

func newReloadSteering(c *redis.ClusterClient, targetAddr string) *reloadSteering {
	s := new(reloadSteering)
	c.OnNewNode(func(node *redis.Client) {
		node.AddHook(steeringHook{steering: s, isTarget: node.Options().Addr == targetAddr})
	})
	return s
}

// A steeringHook applies a reloadSteering to one server.
type steeringHook struct {
	hook
	steering *reloadSteering
	isTarget bool
}

func (h steeringHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "cluster" && h.steering.isActive.Load() {
			if !h.isTarget {
				return errors.New("ask another server")
			}
			h.steering.isActive.Store(false)
		}
		return next(ctx, cmd)
	}
}
