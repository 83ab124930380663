package load_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/keys"
	"github.com/redlatch/redlatch/tests/sim"
	"github.com/redlatch/redlatch/tests/workload"
)

// A setup describes how a test differs from a single healthy node with the default options.
type setup struct {
	name   string
	nodes  int // 0 for one
	expiry time.Duration

	// connect, if not nil, returns a client's configuration in place of one with all its links.
	connect func(c *sim.Client) workload.ClientConfig

	// fault, if not nil, happens once the first leases have been extended. Calls may then fail, but leases must last.
	fault func(c *sim.Cluster)
}

var setups = []setup{
	{name: "usual"},
	{name: "three nodes", nodes: 3},
	{name: "short expiry", expiry: 2 * time.Second},
	{name: "minimal adapter", connect: func(c *sim.Client) workload.ClientConfig {
		return workload.ClientConfig{Nodes: []core.Scripter{c.Link(0).Adapter(false, false)}}
	}},
	{name: "sharding proxy", nodes: 3, connect: func(c *sim.Client) workload.ClientConfig {
		return workload.ClientConfig{Nodes: []core.Scripter{&shardingProxy{c.Nodes()}}}
	}},
	{name: "a database for each client", connect: func(c *sim.Client) workload.ClientConfig {
		db := &database{c.Link(0), fmt.Sprint("db", c.Index, "/")}
		return workload.ClientConfig{Nodes: []core.Scripter{db}, Database: db.prefix}
	}},
	{name: "one of three nodes crashes", nodes: 3, fault: func(c *sim.Cluster) { c.Nodes[2].Crash(sim.KeepAll) }},
	{name: "wrong password for four seconds", fault: func(c *sim.Cluster) {
		c.Nodes[0].StartRejecting(sim.Unauthorized)
		time.AfterFunc(4*time.Second, func() { c.Nodes[0].StopRejecting(sim.Unauthorized) })
	}},
	{name: "idle connections are closed", fault: func(c *sim.Cluster) {
		for _, client := range c.Clients {
			client.Link(0).CloseIdleConnections(10)
		}
	}},
}

func TestVirtualTime(t *testing.T) {
	for i, s := range setups {
		// With one name, most workers wait. With many, most hold a lock. The seed decides which of the two
		// each of the other setups gets.
		for j, names := range []int{1, 15} {
			if isUsual := i == 0; !isUsual && j != (i+int(*seed))%2 {
				continue
			}
			t.Run(fmt.Sprintf("%s/%d names", s.name, names), func(t *testing.T) {
				if testing.Short() && i > 0 {
					t.Skip("only the usual setup runs in short mode")
				}
				rng := rand.New(rand.NewPCG(*seed, uint64(100*i+names)))
				synctest.Test(t, func(t *testing.T) { s.run(t, names, rng) })
			})
		}
	}
}

func (s setup) run(t *testing.T, names int, rng *rand.Rand) {
	expiry := cmp.Or(s.expiry, 30*time.Second)
	latency := []time.Duration{50 * time.Microsecond, expiry / 3000}[rng.IntN(2)]
	cluster := sim.New(sim.Config{
		Seed: rng.Uint64(), Nodes: max(s.nodes, 1), Clients: 1 + rng.IntN(3),
		MinLatency: latency / 2, MaxLatency: latency,
	}, &sim.Stats{})
	defer cluster.SeedLibrary()()

	l := newLoad(expiry, 90/len(cluster.Clients), names)
	l.config.VirtualTime = true
	for _, node := range cluster.Nodes {
		l.servers = append(l.servers, node.Command)
	}
	for _, client := range cluster.Clients {
		config := workload.ClientConfig{Nodes: client.Nodes()}
		if s.connect != nil {
			config = s.connect(client)
		}
		l.clients = append(l.clients, config)
	}

	// LockAll holds some locks while it waits for others, which the history would show as idle time. A lock that is
	// left to expire is idle for its allowance for clock drift.
	switch {
	case s.fault != nil:
		l.phase.NodesWork = false
		time.AfterFunc(expiry/2, func() { s.fault(cluster) })
	case rng.IntN(3) > 0:
		l.phase.Features &^= workload.LockAll
		l.maxIdle = 2 * time.Second
	}

	for _, v := range l.run(t, rng) {
		t.Error(v)
	}

	time.Sleep(l.config.MaxKeyTTL(workload.StateKey) + l.config.MaxKeyTTL(workload.MarkKey))
	time.Sleep(l.config.MaxKeyTTL(workload.TombstonesKey))
	for _, node := range cluster.Nodes {
		if keys, errs := node.Keys(), node.ScriptErrors(); len(keys) > 0 || len(errs) > 0 {
			t.Errorf("%v is left with the keys %q and the script errors %q", node, keys, errs)
		}
	}
}

// A shardingProxy spreads keys over several servers and rejects SUBSCRIBE, as twemproxy does.
type shardingProxy struct{ servers []core.Scripter }

func (p *shardingProxy) EvalSha(ctx context.Context, sha1 string, keys, args []string) (any, error) {
	return p.serverFor(keys[0]).EvalSha(ctx, sha1, keys, args)
}

func (p *shardingProxy) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	return p.serverFor(keys[0]).Eval(ctx, source, keys, args)
}

func (p *shardingProxy) Subscribe(context.Context, string, func(), func(string)) error {
	return errors.New("ERR unknown command 'SUBSCRIBE'")
}

func (p *shardingProxy) serverFor(key string) core.Scripter {
	return p.servers[int(keys.Slot(key))%len(p.servers)]
}

// A database has keys of its own, but shares its channels with the server's other databases.
type database struct {
	*sim.Link
	prefix string
}

func (d *database) EvalSha(ctx context.Context, sha1 string, keys, args []string) (any, error) {
	return core.PipelineOne(ctx, d, core.Call{Command: "EVALSHA", Script: sha1, Keys: keys, Args: args})
}

func (d *database) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	return core.PipelineOne(ctx, d, core.Call{Command: "EVAL", Script: source, Keys: keys, Args: args})
}

func (d *database) Pipeline(ctx context.Context, calls []core.Call) ([]any, error) {
	calls = slices.Clone(calls)
	for i, call := range calls {
		calls[i].Keys = nil
		for _, key := range call.Keys {
			calls[i].Keys = append(calls[i].Keys, d.prefix+key)
		}
	}
	return d.Link.Pipeline(ctx, calls)
}
