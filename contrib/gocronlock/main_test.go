package gocronlock_test

import (
	"os"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/leaktest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Check(m.Run())) }
