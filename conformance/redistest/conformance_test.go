package redistest_test

import (
	"testing"

	"github.com/redlatch/redlatch/conformance"
	"github.com/redlatch/redlatch/conformance/internal/example"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/core"
)

// This is the test that docs/adapters.md shows.
func TestConformance(t *testing.T) {
	servers := redistest.Start(t, 3, nil)
	conformance.Run(t, redistest.Addrs(servers), func(t *testing.T, addr string) core.Scripter {
		client := example.NewClient(addr)
		t.Cleanup(client.Close)
		return example.Scripter{Client: client}
	}, nil)
}

func TestConformanceWithOptionalMethods(t *testing.T) {
	servers := redistest.Start(t, 3, nil)
	conformance.Run(t, redistest.Addrs(servers), func(t *testing.T, addr string) core.Scripter {
		client := example.NewClient(addr)
		t.Cleanup(client.Close)
		return example.FullScripter{Client: client}
	}, nil)
}
