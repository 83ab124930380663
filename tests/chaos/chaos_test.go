//go:build unix

package chaos_test

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/leaktest"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
	"github.com/redlatch/redlatch/tests/checker"
	"github.com/redlatch/redlatch/tests/workload"
)

var (
	faultDuration = flag.Duration("for", 15*time.Second, "how long to cause faults in each deployment")
	firstSeed     = flag.Uint64("seed", 0, "the seed of the first round (default random)")
)

const (
	// maxRoundTime limits the faulty period of a round, and with it the size of its history.
	maxRoundTime = 5 * time.Minute

	// timeForCoverage is how long it takes to cause every fault and every outcome.
	timeForCoverage = 30 * time.Minute
)

func TestMain(m *testing.M) {
	logging.Disable() // go-redis would log every failure to connect
	encodedTask, isWorker := os.LookupEnv(taskVariable)
	if !isWorker {
		testenv.ChooseServers()
		os.Exit(leaktest.Check(m.Run(), "net/http.(*persistConn)")) // idle connections to the container engine
	}

	var t task
	err := json.Unmarshal([]byte(encodedTask), &t)
	if err == nil {
		err = runWorker(t)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}

	if t.FailsOver {
		// rueidis and valkey-go then close their link to a server, but never a connection that they are just dialing.
		os.Exit(leaktest.Check(0, "(*pipe)._backgroundRead", "(*pipe)._backgroundWrite"))
	}
	os.Exit(leaktest.Check(0))
}

func TestChaos(t *testing.T) {
	t.Parallel()
	t.Run("sentinel", func(t *testing.T) { testDeployment(t, sentinel) })
	t.Run("cluster", func(t *testing.T) { testDeployment(t, cluster) })
	t.Run("three-nodes", func(t *testing.T) { testDeployment(t, independentServers(3)) })
	t.Run("one-node", func(t *testing.T) { testDeployment(t, independentServers(1)) })
}

// A server that restarts without its data would grant locks that others still hold, if it were not for the guard.
// Checks docs/guarantees.md#with-restartguard-a-node-may-lose-its-data.
func TestRestartGuardSurvivesDataLoss(t *testing.T) {
	testDeployment(t, func(t *testing.T, round int) *deployment {
		d := independentServers(3)(t, round)
		d.settings.RestartGuard = 7 * time.Second
		time.Sleep(d.settings.RestartGuard) // the guard also applies to servers that have just started

		restarts := schedule{meanPause: d.settings.RestartGuard / 2}
		for _, s := range d.servers {
			restart := onAll([]*server{s}, (*redistest.Server).RestartEmpty)
			restarts.faults = append(restarts.faults, fault{name: "server restarted empty", begin: restart})
		}
		d.schedules = []schedule{restarts}
		return d
	})
}

// The checks have to notice when a server forgets its locks and there is no guard.
func TestDataLossIsDetected(t *testing.T) {
	t.Parallel()
	d := independentServers(1)(t, 0)
	flush := fault{name: "flush", begin: d.servers[0].send("FLUSHALL")}
	d.schedules = []schedule{{meanPause: 100 * time.Millisecond, faults: []fault{flush}}}

	r := newRound(t, d, 1, newResult())
	isOverlap := func(v workload.Violation) bool { return v.Rule == checker.RuleExclusion }
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); {
		if err := r.injectFaults(2 * expiry); err != nil {
			t.Fatal(err)
		}
		if violations, _ := r.ledger.Check(checker.Rules{}, nil); slices.ContainsFunc(violations, isOverlap) {
			return
		}
	}
	t.Errorf("no two holders were found to overlap after these faults:\n%v", r.total.faults)
}

func testDeployment(t *testing.T, deploy deployFunc) {
	t.Parallel()
	seed, total := cmp.Or(*firstSeed, uint64(rand.Uint32())), newResult()
	rounds := int((*faultDuration + maxRoundTime - 1) / maxRoundTime)

	for i := range rounds {
		roundSeed := seed + uint64(i)
		t.Run(fmt.Sprint("seed=", roundSeed), func(t *testing.T) {
			r := newRound(t, deploy(t, int(roundSeed)), roundSeed, total)
			r.run(*faultDuration / time.Duration(rounds))
		})
	}
	if total.rounds == 0 {
		return // the servers are not available
	}

	fmt.Printf("%s: %d violations in %v of faults; %d rounds from seed %d, %d incomplete, %d with a stalled machine\n"+
		"%v\n faults:\n%v\n",
		t.Name(), total.violations, *faultDuration, total.rounds, seed, total.incomplete, total.stalled,
		total.outcomes, total.faults)
	checkCoverage(t, total)
}

// checkCoverage fails the test if too few faults or outcomes have occurred.
func checkCoverage(t *testing.T, total *result) {
	if total.incomplete > total.rounds/4 {
		t.Errorf("%d of %d rounds were incomplete", total.incomplete, total.rounds)
	}

	faults := slices.Sorted(maps.Keys(total.faults))
	missingFaults := total.faults.Missing(faults)
	if len(missingFaults) == len(faults) || total.outcomes[workload.CountGrants] == 0 {
		t.Error("no fault was caused, or no lock was granted")
	}
	missing := append(missingFaults, total.outcomes.Missing(workload.Outcomes)...)
	if len(missing) > 0 && *faultDuration >= timeForCoverage {
		t.Errorf("these never happened: %q", missing)
	}
}
