package redistest

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"
)

// Start starts n servers and stops them when the test ends. It skips the test if the available kind
// of server does not support cfg, and fails it on any other error.
//
// [Given] servers are shared between tests and never emptied, so a test should use unique keys.
func Start(tb testing.TB, n int, cfg *Config) []*Server {
	tb.Helper()
	g, err := Open(tb.Context(), n, cfg)
	checkStarted(tb, err)
	closeAfterTest(tb, g)
	return g.servers
}

// StartCluster is like [Start] for a Redis Cluster of three primaries.
func StartCluster(tb testing.TB, cfg *Config) []*Server {
	tb.Helper()
	g, err := OpenCluster(tb.Context(), cfg)
	checkStarted(tb, err)
	closeAfterTest(tb, g)
	return g.servers
}

// StartSentinel is like [Start] for a primary with two replicas and three sentinels.
func StartSentinel(tb testing.TB, cfg *Config) *Sentinel {
	tb.Helper()
	s, err := OpenSentinel(tb.Context(), cfg)
	checkStarted(tb, err)
	closeAfterTest(tb, s.data)
	closeAfterTest(tb, s.sentinels)
	return s
}

func checkStarted(tb testing.TB, err error) {
	tb.Helper()
	if errors.Is(err, ErrUnsupported) {
		Skipf(tb, "%v", err)
	}
	if err != nil {
		tb.Fatal(err)
	}
}

func closeAfterTest(tb testing.TB, g *Group) {
	tb.Helper()
	tb.Logf("redistest: %v", g)
	tb.Cleanup(func() {
		if err := g.Close(); err != nil {
			tb.Error(err)
		}
	})
}

// Images returns those of [Redis70], [Redis80] and [Valkey81] that [Start] can provide, for tests
// that run on each. If REDLATCH_IMAGE is set, it returns only that image. If there is no choice of
// server, it returns one empty Image.
func Images(tb testing.TB) []Image {
	tb.Helper()
	if image := defaultImage(); image != "" {
		return []Image{image}
	}
	kind, err := chooseKind(tb.Context(), "", request{count: 1})
	if err != nil {
		tb.Fatal(err)
	}

	var available []Image
	for _, image := range stableImages {
		err := backends[kind].check(tb.Context(), request{count: 1, image: image})
		if err == nil {
			available = append(available, image)
		} else if containersRequired() {
			tb.Fatalf("redistest: %v", err)
		}
	}
	if len(available) == 0 {
		return []Image{""}
	}
	return available
}

// Do injects a fault, and fails the test if that is not possible. It also works in a cleanup function.
//
//	redistest.Do(t, server.Kill)
func Do(tb testing.TB, fault func(context.Context) error) {
	tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := fault(ctx); err != nil {
		tb.Fatal(err)
	}
}

// NeedFaults skips the test unless all the servers can be paused, killed and restarted.
func NeedFaults(tb testing.TB, servers []*Server) {
	tb.Helper()
	for _, s := range servers {
		if !s.CanFault() {
			Skipf(tb, "the servers in REDLATCH_ADDRS cannot be paused, killed or restarted")
		}
	}
}

// NeedReal skips the test if any of the servers is miniredis.
func NeedReal(tb testing.TB, servers []*Server) {
	tb.Helper()
	for _, s := range servers {
		if !s.Real() {
			Skipf(tb, "this test needs a real server, not miniredis")
		}
	}
}

// Skipf skips a test that the available servers cannot run. If REDLATCH_REQUIRED is containers, it
// fails the test instead, so that CI cannot lose tests unnoticed.
func Skipf(tb testing.TB, format string, args ...any) {
	tb.Helper()
	if containersRequired() {
		tb.Fatalf("REDLATCH_REQUIRED forbids skipping: "+format, args...)
	}
	tb.Skipf(format, args...)
}

func containersRequired() bool { return Kind(os.Getenv("REDLATCH_REQUIRED")) == Containers }
