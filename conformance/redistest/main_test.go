package redistest

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/leaktest"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

var (
	containerKind       = Debian // or Containers, if this machine pulls its images
	realKinds, allKinds []Kind
)

func TestMain(m *testing.M) {
	testenv.ChooseServers()
	if defaultKind() == Containers {
		containerKind = Containers
	}
	realKinds = []Kind{containerKind, Process}
	allKinds = []Kind{containerKind, Process, Embedded}

	os.Exit(leaktest.Check(m.Run()))
}

// forEachKind runs test on each of the kinds that this machine has.
func forEachKind(t *testing.T, kinds []Kind, test func(t *testing.T, kind Kind)) {
	t.Parallel()
	for _, kind := range kinds {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			needKind(t, kind)
			test(t, kind)
		})
	}
}

func needKind(t *testing.T, kind Kind) {
	t.Helper()
	if err := kind.check(t.Context(), request{}); err != nil {
		Skipf(t, "%v", err)
	}
}

func wantReply(t *testing.T, s *Server, want any, command ...string) {
	t.Helper()
	if got, err := send(t.Context(), s.Addr(), command...); err != nil || got != want {
		t.Errorf("%v = %v, %v; want %v", command, got, err, want)
	}
}

func eventually(t *testing.T, try func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	want.NoError(t, poll(ctx, try))
}
