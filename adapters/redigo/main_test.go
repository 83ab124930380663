package redigo_test

import (
	"context"
	"os"
	"testing"

	"github.com/redlatch/redlatch/conformance"
	"github.com/redlatch/redlatch/internal/testkit/leaktest"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	code := m.Run()
	testenv.StopServers()
	os.Exit(leaktest.Check(code))
}

func serverAddrs(t *testing.T) []string {
	t.Helper()
	testenv.NeedServers(t)
	return conformance.Addrs(t)
}

// writeReport is the example's work. Because it is in another file, documentation sites do not offer to run
// the example.
func writeReport(context.Context) error { return nil }
