package servers_test

import (
	"errors"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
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

			// The suite lets an adapter refuse to wait for replicas. Ours may do so only in this case.
			wantRefusal := e.IsCluster && c.name != goRedisClient.name
			err := c.connect(t, withMinReplicas(1), e).Ping(t.Context())
			if isRefused := errors.Is(err, redlatch.ErrInvalid); isRefused != wantRefusal {
				t.Errorf("Ping with MinReplicas returned %v; want a refusal: %t", err, wantRefusal)
			}
			if wantRefusal && !mentions(err, "give the locks a go-redis client") {
				t.Errorf("the error %q does not say what to do", err)
			}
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
