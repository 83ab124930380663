package example_test

import (
	"testing"

	"github.com/redlatch/redlatch/conformance"
	"github.com/redlatch/redlatch/conformance/internal/example"
	"github.com/redlatch/redlatch/core"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	conformance.Run(t, conformance.Addrs(t), func(t *testing.T, addr string) core.Scripter {
		client := example.NewClient(addr)
		t.Cleanup(client.Close)
		return example.Scripter{Client: client}
	}, nil)
}

func TestConformanceWithOptionalMethods(t *testing.T) {
	t.Parallel()
	conformance.Run(t, conformance.Addrs(t), func(t *testing.T, addr string) core.Scripter {
		client := example.NewClient(addr)
		t.Cleanup(client.Close)
		return example.FullScripter{Scripter: example.Scripter{Client: client}}
	}, nil)
}
