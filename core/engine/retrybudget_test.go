package engine_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/redlock"
)

// proxyError leaves open whether the call has run.
var proxyError = fake.Error("ERR Connection timed out")

// overflowRetryBudget takes node down, and leaves one more speculative release on it than its budget allows.
func overflowRetryBudget(t *testing.T, eng *engine.Engine, node *fake.Node) {
	node.On("acquire", proxyError)
	node.On("release", proxyError)
	for i := range tuning.MaxSpeculativeReleases + 1 {
		lease, err := withTTL(redlock.NewMutex(eng, strconv.Itoa(i)), time.Hour).TryLock(t.Context())
		synctest.Sleep(0)
		if err == nil {
			want.NoError(t, lease.Release(t.Context()))
		}
	}
	synctest.Sleep(100 * ms)
}

func TestFailedAttemptsDoNotPileUpDuringAnOutage(t *testing.T) {
	for _, numNodes := range []int{1, 3} {
		fake.Run(t, func(t *testing.T) {
			var events fake.Events
			nodes := fake.NewNodes(numNodes)
			eng, down := fake.NewEngine(t, &core.Options{Observer: events.Observe}, nodes...), nodes[0]
			releasesInASecond := func() int {
				before := down.Count("release")
				synctest.Sleep(time.Second)
				return down.Count("release") - before
			}

			overflowRetryBudget(t, eng, down)
			want.Equal(t, "abandoned releases", len(events.Of(observe.Abandoned)), 1)
			want.Equal(t, "retries during the outage", releasesInASecond(), tuning.MaxSpeculativeFailures)
			down.On("release", fake.Refuse)
			want.Equal(t, "retries after the outage", releasesInASecond(), tuning.MaxSpeculativeReleases)

			overflowRetryBudget(t, eng, down)
			want.Equal(t, "abandoned releases after two outages", len(events.Of(observe.Abandoned)), 2)
			want.NoError(t, eng.Close())
			want.Equal(t, "abandoned releases after Close", len(events.Of(observe.Abandoned)), 2+tuning.MaxSpeculativeReleases)
		})
	}
}

func TestKnownGrantIsReleasedWhateverTheBacklog(t *testing.T) {
	for name, tt := range map[string]struct {
		acquire, check, extend fake.Handler
		replicas               int
	}{
		"granted":          {grant, proxyError, proxyError, 1},
		"too few replicas": {grant, proxyError, proxyError, 0},
		"checked":          {proxyError, fake.OK, proxyError, 1},
		"extended":         {proxyError, proxyError, fake.OK, 1},
		"failed later":     {grant, proxyError, fake.Refuse, 1}, // and so does the repair
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			nodes := fake.NewNodes(3)
			for _, n := range nodes {
				n.SetReplicas(1)
			}
			node := nodes[0]
			node.SetReplicas(tt.replicas)
			node.On("acquire", tt.acquire, proxyError)
			node.On("check", tt.check)
			node.On("extend", tt.extend)
			eng := fake.NewEngine(t, &core.Options{MinReplicas: 1}, nodes...)
			lease := fake.Lock(t, redlock.NewMutex(eng, "m"))
			synctest.Sleep(15 * time.Second)

			overflowRetryBudget(t, eng, node)
			before := node.Count("release")
			want.NoError(t, lease.Release(t.Context()))
			synctest.Sleep(100 * ms)
			want.Equal(t, "tries in 100 ms", node.Count("release")-before, 4)
		})
	}
}
