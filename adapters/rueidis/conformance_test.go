package rueidis_test

import (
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
	conformance.Run(t, serverAddrs(t), func(t *testing.T, addr string) core.Scripter {
		return adapter.New(newClient(t, addr, opts))
	}, nil)
}

func newClient(t *testing.T, addr string, opts rueidis.ClientOption) rueidis.Client {
	opts.InitAddress = []string{addr}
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
