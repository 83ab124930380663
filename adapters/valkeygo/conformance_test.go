// Code generated from adapters/rueidis/conformance_test.go by scripts/valkeygo.sh; DO NOT EDIT.

package valkeygo_test

import (
	"testing"

	"github.com/valkey-io/valkey-go"

	adapter "github.com/redlatch/redlatch/adapters/valkeygo"
	"github.com/redlatch/redlatch/conformance"
	"github.com/redlatch/redlatch/core"
)

func TestConformance(t *testing.T) {
	runSuite(t, valkey.ClientOption{})
}

func TestConformanceWithRESP2(t *testing.T) {
	skipIfShort(t)
	runSuite(t, valkey.ClientOption{AlwaysRESP2: true, DisableCache: true, AlwaysPipelining: true})
}

func TestConformanceWithoutAutoPipelining(t *testing.T) {
	skipIfShort(t)
	runSuite(t, valkey.ClientOption{DisableAutoPipelining: true})
}

func runSuite(t *testing.T, opts valkey.ClientOption) {
	t.Parallel()
	conformance.Run(t, serverAddrs(t), func(t *testing.T, addr string) core.Scripter {
		return adapter.New(newClient(t, addr, opts))
	}, nil)
}

func newClient(t *testing.T, addr string, opts valkey.ClientOption) valkey.Client {
	opts.InitAddress = []string{addr}
	client, err := valkey.NewClient(opts)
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
