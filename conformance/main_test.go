package conformance

import (
	"os"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/leaktest"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	code := m.Run()
	testenv.StopServers()
	os.Exit(leaktest.Check(code))
}
