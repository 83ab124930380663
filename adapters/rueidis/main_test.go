package rueidis_test

import (
	"context"
	"os"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/leaktest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Check(m.Run())) }

// writeReport is the example's work. Because it is in another file, documentation sites do not offer to run
// the example.
func writeReport(context.Context) error { return nil }
