package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	runWorkerIfRequested()
	os.Exit(m.Run())
}

func startBench(t *testing.T) *bench {
	t.Helper()
	if _, err := exec.LookPath("redis-server"); err != nil && os.Getenv("CI") == "" {
		t.Skip("redis-server is not installed")
	}
	b, err := newBench(t.Context(), settings{turn: 20 * time.Millisecond, rounds: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(append(b.failures, b.close())...); err != nil {
			t.Error(err)
		}
	})
	return b
}

func TestEveryContenderCompletesPairs(t *testing.T) {
	b := startBench(t)
	r := b.measureFree(t.Context(), allContenders, 1, load{addrs: b.oneNode(), processes: 1, callers: 2})
	for _, c := range allContenders {
		for _, m := range []metric{pairsPerSecond, clientTime, serverTime} {
			if value, _ := r.median(c.name, m); value <= 0 {
				t.Errorf("%s has %v %s", c.name, value, m)
			}
		}
	}
}

// Each worker checks the results of its calls.
func TestEveryFeatureIsMeasured(t *testing.T) {
	b := startBench(t)
	_, postgresErr := findPostgres()
	_, flockErr := exec.LookPath("flock")
	_, timeErr := exec.LookPath("time")
	if err := errors.Join(postgresErr, flockErr, timeErr); err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}

	features := slices.Clone(allFeatures)
	for i := range features {
		features[i].size = min(features[i].size, 2)
	}
	table := b.compareFeatures(t.Context(), features) + b.sets(t.Context())
	for _, f := range slices.Concat(features, setFeatures) {
		if !strings.Contains(table, f.name) || strings.Contains(table, "failed") {
			t.Errorf("%s was not measured:\n%s", f.name, table)
		}
	}
}

func TestGapsAreMeasuredForEveryLibraryThatWaits(t *testing.T) {
	b := startBench(t)
	b.turn = 300 * time.Millisecond
	r := b.measureHandOvers(t.Context(), 1, onLoopback(2))
	for _, c := range waitingContenders {
		if gap, _ := r.median(c.name, medianGap); gap <= 0 {
			t.Errorf("%s has a median gap of %v µs", c.name, gap)
		}
	}
}

// The requests arrive at once, so the median one waits for several others, even if the processes start far apart.
func TestWaitsIncludeTheTimeBehindEarlierRequests(t *testing.T) {
	b := startBench(t)
	r := b.measureWaits(t.Context(), redlatchVariants, schedule{Seed: 1, Requests: 21, PerSecond: 1e6, Processes: 2})
	for _, c := range redlatchVariants {
		if wait, _ := r.median(c.name, medianWait); wait < milliseconds(4*requestHold) {
			t.Errorf("%s has a median wait of %v ms", c.name, wait)
		}
	}
}

func TestEveryFaultHappensAndFencingRejectsStaleWrites(t *testing.T) {
	b := startBench(t)
	var trials []*trial
	for _, f := range allFaults {
		trials = append(trials, &trial{subject: subject{redlatchGoRedis, shortTTL}, fault: f})
	}
	b.runTrials(t.Context(), trials)

	for _, trial := range trials {
		o := trial.outcome
		if o.fencedWrites != o.staleWrites || trial.fault == paused && o.staleWrites == 0 {
			t.Errorf("%s: %d stale writes, of which %d were rejected", trial.fault, o.staleWrites, o.fencedWrites)
		}
		if wantKept := trial.fault == movedWithLock; o.kept != wantKept || o.takenOver == wantKept {
			t.Errorf("%s: outcome = %+v", trial.fault, o)
		}
	}
}

func TestJudgeCountsOnlyWritesAfterTheSuccessors(t *testing.T) {
	writes := []write{{At: 10, Token: 1}, {At: 30, Token: 1}, {At: 40, Token: 2}}
	want := outcome{takenOver: true, takeover: 15, overlap: 20, staleWrites: 2, fencedWrites: 1}
	if got := judge(5, writes, write{At: 20, Token: 2}); got != want {
		t.Errorf("judge() = %+v; want %+v", got, want)
	}
}

func TestRerunningASectionKeepsTheOtherSectionsData(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data.json")
	first := figureData{"kept": {"a": {serverTime: 1}}, "rerun": {"a": {serverTime: 2}}}
	second := figureData{"rerun": {"b": {serverTime: 3}}}
	if err := errors.Join(first.mergeInto(path), second.mergeInto(path)); err != nil {
		t.Fatal(err)
	}

	want := figureData{"kept": first["kept"], "rerun": second["rerun"]}
	if got, err := readFigureData(path); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("readFigureData() = %v, %v; want %v", got, err, want)
	}
}

func TestOverlappingHoldsAreAnError(t *testing.T) {
	if _, err := mergeHolds([][]hold{{{0, 10}, {30, 40}}, {{9, 20}}}); !errors.Is(err, errOverlap) {
		t.Errorf("mergeHolds() = %v; want %v", err, errOverlap)
	}
}

func TestTableShowsWinsAndLosses(t *testing.T) {
	r := results{
		redlatchGoRedis: {{medianLatency: 2000, pairsPerSecond: 2000}},
		redsyncGoRedis:  {{medianLatency: 1000, pairsPerSecond: 1000}},
	}
	got := comparisonTable(contendersNamed(redlatchGoRedis, redsyncGoRedis, rueidislockName), redsyncGoRedis,
		column{"Latency", r, medianLatency}, column{"Rate", r, pairsPerSecond})

	const want = `|  | Latency | Rate |
|---|--:|--:|
| redlatch on go-redis | 2,000 (2.00) | 2,000 (2.00) |
| redsync on go-redis | 1,000 (1.00) | 1,000 (1.00) |
| rueidislock | failed | failed |
| **redlatch on go-redis ÷ best other library** | **2.00, worse** | **2.00, better** |
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
