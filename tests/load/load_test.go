package load_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
	"github.com/redlatch/redlatch/tests/checker"
	"github.com/redlatch/redlatch/tests/leaks"
	"github.com/redlatch/redlatch/tests/workload"
	"github.com/redlatch/redlatch/tests/workload/adapter"
)

var seed = flag.Uint64("seed", 1, "the seed of the workloads")

func TestMain(m *testing.M) {
	testenv.ChooseServers()
	os.Exit(leaks.Check(m.Run()))
}

// A load is one run of the workload.
type load struct {
	config  workload.Config
	phase   workload.Phase
	clients []workload.ClientConfig
	servers []workload.CommandFunc
	maxIdle time.Duration // 0 for no bound
}

// newLoad returns a load with the library's default options, except for the given Expiry.
func newLoad(expiry time.Duration, workers, names int) *load {
	return &load{
		config: workload.Config{
			Options: redlatch.Options{
				Expiry: expiry, Timeout: 3 * time.Second,
				MaxBusyWait: 800 * time.Millisecond, TokenRetention: 5 * time.Second,
			},
			Workers: workers, Names: names,
		},
		phase: workload.Phase{
			Features: workload.AllFeatures, MaxHold: 3 * expiry, MaxPause: expiry / 10,
			NodesWork: true, LeasesLast: true,
		},
	}
}

// run runs the clients for long enough that leases need several extensions, and checks the keys meanwhile.
func (l *load) run(t *testing.T, rng *rand.Rand) []workload.Violation {
	var ledger workload.Ledger
	w := workload.New(l.config, l.phase, ledger.Add)
	for i, client := range l.clients {
		client.Name, client.Seed = fmt.Sprint("client-", i), rng.Uint64()
		if _, err := w.Start(client); err != nil {
			t.Fatal(err)
		}
	}

	expiry := l.config.Options.Expiry
	ctx, cancel := context.WithTimeout(t.Context(), 5*expiry/2)
	defer cancel()
	for backoff.Sleep(ctx, expiry/3) {
		for _, command := range l.servers {
			l.config.CheckKeys(ledger.Add, false, command)
		}
	}

	rules := checker.Rules{Until: time.Now(), MaxIdle: l.maxIdle}
	w.Stop()
	violations, outcomes := ledger.Check(rules, nil)
	if outcomes[workload.CountGrants] == 0 {
		t.Errorf("no lock was granted:\n%v", outcomes)
	}
	t.Logf("\n%v", outcomes)
	return violations
}

func TestRealServer(t *testing.T) {
	// A machine that stalls for a good part of a lease can make it expire, or make a call time out.
	const expiry, maxStall = 3 * time.Second, 150 * time.Millisecond

	for i, client := range adapter.All {
		t.Run(client, func(t *testing.T) {
			if testing.Short() && i > 0 {
				t.Skip("only one client runs in short mode")
			}
			t.Parallel()
			servers := redistest.Start(t, 1, nil)
			redistest.NeedReal(t, servers)

			l := newLoad(expiry, 40, 20)
			command := adapter.Commands(t, servers[0].Addr())
			l.servers = append(l.servers, command)
			for range 3 {
				node, closeClient, err := adapter.Dial(client, adapter.Node{Addrs: redistest.Addrs(servers)}, false)
				if err != nil {
					t.Fatal(err)
				}
				defer closeClient()
				l.clients = append(l.clients, workload.ClientConfig{Nodes: []redlatch.Scripter{node}})
			}
			l.config.Options.KeyPrefix = fmt.Sprintf("load-%x:", rand.Uint32())

			stopWatching := workload.WatchForStalls(command)
			violations := l.run(t, rand.New(rand.NewPCG(*seed, 0)))
			stall := stopWatching()

			for _, v := range violations {
				if v.DependsOnSpeed() && stall > maxStall {
					t.Logf("ignored, because the machine stalled for %v: %v", stall, v)
				} else {
					t.Error(v)
				}
			}
		})
	}
}
