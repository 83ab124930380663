package rueidis_test

import (
	"os"
	"testing"

	"github.com/redis/rueidis"

	adapter "github.com/redlatch/redlatch/adapters/rueidis"
	"github.com/redlatch/redlatch/conformance"
	"github.com/redlatch/redlatch/core"
)

func TestConformance(t *testing.T) {
	runSuite(t, rueidis.ClientOption{})
}

func TestConformanceWithRESP2(t *testing.T) {
	skipIfShort(t)
	runSuite(t, rueidis.ClientOption{AlwaysRESP2: true, DisableCache: true, AlwaysPipelining: true})
}

func TestConformanceWithoutAutoPipelining(t *testing.T) {
	skipIfShort(t)
	runSuite(t, rueidis.ClientOption{DisableAutoPipelining: true})
}

func runSuite(t *testing.T, opts rueidis.ClientOption) {
	t.Parallel()
	conformance.Run(t, conformance.Addrs(t), func(t *testing.T, addr string) core.Scripter {
		return adapter.New(newClient(t, addr, opts))
	}, nil)
}

func newClient(t *testing.T, addr string, opts rueidis.ClientOption) rueidis.Client {
	opts.InitAddress = []string{addr}
	if os.Getenv("REDLATCH_SERVERS") == "miniredis" {
		// miniredis has no client-side caching, and claims to be a cluster.
		opts.DisableCache, opts.ForceSingleClient = true, true
	}
	client, err := rueidis.NewClient(opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("-short tests only a client with the default options")
	}
}
