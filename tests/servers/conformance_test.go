package servers_test

import (
	"testing"
	"time"

	"github.com/redlatch/redlatch/conformance"
	"github.com/redlatch/redlatch/core"
)

// Each adapter's own tests run the conformance suite on standalone servers. Its cases run in parallel with
// each other, so these tests do not also run in parallel with the rest.
func testConformance(t *testing.T, clients []client, e endpoint, discovers string) {
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			dial := func(t *testing.T, _ string) core.Scripter { return c.dial(t, e) }
			conformance.Run(t, e.Addrs, dial, &conformance.Options{Discovers: discovers})
		})
	}
}

func TestConformanceOnCluster(t *testing.T) {
	cluster := startReplicatedCluster(t, time.Hour)
	testConformance(t, clusterClients, cluster.endpoint(), "a cluster client follows the slot map")
}

func TestConformanceOnSentinel(t *testing.T) {
	testConformance(t, allClients, startSentinelGroup(t, 2).endpoint(), "the Sentinels say where the primary is")
}
