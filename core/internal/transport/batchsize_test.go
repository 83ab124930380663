package transport_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
)

const burstRoundTrip = 20 * ms

// sendBurst queues 1,000 calls behind others, and returns how many round trips they take.
func sendBurst(t *testing.T, node *transport.Node, server *fake.Node, keyPrefix string) int {
	occupyAllSlots(t, node, server, fake.After(burstRoundTrip, fake.OK))
	start := time.Now().Add(burstRoundTrip)
	for _, call := range sendMany(t, node, keyPrefix, 1000) {
		want.NoError(t, call.wait().Err)
	}
	return int(time.Since(start) / burstRoundTrip)
}

func TestBatchesGrowOnlyWhileTheServerAnswersQuickly(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		want.Equal(t, "the first burst starts small", sendBurst(t, node, server, "key") > 1, true)
		want.Equal(t, "round trips of the next", sendBurst(t, node, server, "key"), 1)

		server.On("work", fake.After(time.Second, fake.OK))
		want.NoError(t, callErr(t, node))
		want.Equal(t, "a burst after a slow reply starts small", sendBurst(t, node, server, "key") > 1, true)

		server.On("work", fake.Disconnect)
		want.ErrorIs(t, callErr(t, node), io.EOF)
		want.Equal(t, "a burst after a failure starts small", sendBurst(t, node, server, "key") > 1, true)
	})
}

// The network may have slowed down, which single calls are too small to show.
func TestOldRateIsForgotten(t *testing.T) {
	for name, pause := range map[string]time.Duration{"idle": time.Second, "with single calls": 50 * ms} {
		fake.Subtest(t, name, func(t *testing.T) {
			server := fake.NewNode()
			node := newNode(t, nil, server)
			sendBurst(t, node, server, "key")
			for range time.Second / pause {
				time.Sleep(pause)
				want.NoError(t, callErr(t, node))
			}
			want.Equal(t, "the next burst starts small", sendBurst(t, node, server, "key") > 1, true)
		})
	}
}

func TestBatchesStopGrowingAtTheirLimit(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		sendBurst(t, node, server, "key") // so that the rate is known
		sendBurst(t, node, server, "key")

		largest := 0
		for _, call := range server.Calls("work") {
			largest = max(largest, call.BatchSize)
		}
		want.Equal(t, "the largest batch", largest, tuning.MaxBatchSize)
	})
}

func TestLargeCallsDoNotFillTheBatchesThatSmallOnesHaveEarned(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		server := fake.NewNode()
		node := newNode(t, nil, server)
		sendBurst(t, node, server, "key")

		first := server.Count("work") + tuning.MaxBatchesInFlight
		sendBurst(t, node, server, strings.Repeat("x", 4000))
		for _, call := range server.Calls("work")[first:][:tuning.SmallCallsInFlight] {
			want.Equal(t, "batch size", call.BatchSize, tuning.SmallBatchSize)
		}
	})
}
