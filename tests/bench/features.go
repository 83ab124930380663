package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"time"
)

// This file measures what is built on single locks. operations.go has the code that is timed.

// A feature is something that one caller does in a loop.
type feature struct {
	name        string
	size        int // the usual one, which the name gives
	ours        prepareFunc
	alternative prepareFunc // what a user would pick instead; nil if there is nothing comparable

	isCommand         bool // its work is done in other processes
	usesPostgres      bool // it waits for PostgreSQL rather than for Redis
	dependsOnAdapters bool // it gains from the optional methods of an adapter
}

var allFeatures = []feature{
	{name: "`LockAll` of 2", size: 2, ours: lockAll, alternative: obtainMulti, dependsOnAdapters: true},
	{name: "`LockAll` of 10", size: 10, ours: lockAll, alternative: obtainMulti, dependsOnAdapters: true},
	{name: "`LockAll` of 1,000", size: 1000, ours: lockAll, alternative: obtainMulti, dependsOnAdapters: true},
	{name: "Owned lock, 1,000 bytes of data", size: 1000, ours: lockOwned, alternative: obtainWithToken},
	{name: "Election, 3 candidates", size: 3, ours: handOverLeadership, dependsOnAdapters: true},
	{name: "`Inspect`, 100 holders", size: 100, ours: inspect},
	{name: "`run`, 1 job at a time", size: 1, ours: runJobs, alternative: flockJobs, isCommand: true},
	{name: "`ls`, 1,000 locks", size: 1000, ours: listLocks, isCommand: true},
}

// These are the ways in which a feature is measured.
const (
	atUsualSize     = "usual size"
	atTenTimes      = "ten times the size"
	withTwoMethods  = "two-method adapter"
	withAlternative = "alternative"
)

func (f feature) variants() []contender {
	variants := []contender{{name: atUsualSize}, {name: atTenTimes}}
	if f.dependsOnAdapters {
		variants = append(variants, contender{name: withTwoMethods})
	}
	if f.alternative != nil {
		variants = append(variants, contender{name: withAlternative})
	}
	return variants
}

// A featureJob is the part of a job that only timeFeature uses.
type featureJob struct {
	Name, Variant string
	UsualSize     int
	Dir           string // has the redlatch command, and room for other files
}

func (b *bench) features(ctx context.Context) string { return b.compareFeatures(ctx, allFeatures) }

func (b *bench) compareFeatures(ctx context.Context, features []feature) string {
	dir, err := os.MkdirTemp("", "bench")
	if err != nil {
		b.recordFailure(err)
		return ""
	}
	defer os.RemoveAll(dir)

	build := exec.CommandContext(ctx, "go", "build", "-C", "../../cmd/redlatch", "-o", filepath.Join(dir, "redlatch"))
	if err := runQuietly(build); err != nil {
		b.recordFailure(err)
		return ""
	}

	var rows [][]string
	for _, f := range features {
		one := load{addrs: b.oneNode(), processes: 1}
		loopback := b.measureFeature(ctx, f, f.variants(), dir, b.rounds, one)
		delayed := b.measureFeature(ctx, f, f.variants(), dir, 1, one.delayed(networkDelay))

		latency := func(r results, variant string) string {
			if !slices.ContainsFunc(f.variants(), func(c contender) bool { return c.name == variant }) {
				return ""
			}
			return column{results: r, metric: medianLatency}.cell(variant, withAlternative)
		}
		rows = append(rows, []string{
			f.name, latency(loopback, atUsualSize), latency(delayed, atUsualSize),
			latency(loopback, withTwoMethods), latency(delayed, withTwoMethods),
			growth(loopback, medianLatency), growth(delayed, medianLatency), growth(loopback, bytesPerCall),
		})
	}
	return markdownTable([]string{
		"", "Loopback, p50 µs", "2 ms", "Two methods: loopback", "2 ms", "Growth: loopback", "2 ms", "Memory",
	}, rows)
}

// growth returns the factor by which a metric grows from the usual size to ten times that.
func growth(r results, m metric) string {
	usual, hasUsual := r.median(atUsualSize, m)
	large, hasLarge := r.median(atTenTimes, m)
	if !hasUsual || !hasLarge {
		return "failed"
	}
	return fmt.Sprintf("×%.1f", large/usual)
}

func (b *bench) measureFeature(
	ctx context.Context, f feature, variants []contender, dir string, rounds int, l load,
) results {
	return b.inTurns(ctx, variants, rounds, func(ctx context.Context, variant contender) (sample, error) {
		j := job{Task: "feature", Contender: bareGoRedis, Duration: b.turn} // the task makes its own connections
		j.Feature = featureJob{Name: f.name, Variant: variant.name, UsualSize: f.size, Dir: dir}
		samples, err := runLoad[sample](ctx, l, j)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.name, err)
		}
		return samples[0], nil
	})
}

// minFeatureCalls gives even the slowest feature a median.
const minFeatureCalls = 3

// timeFeature is the task that calls a feature for j.Duration.
func timeFeature(ctx context.Context, j job, _ lockFunc) error {
	features := slices.Concat(allFeatures, setFeatures)
	f := features[slices.IndexFunc(features, func(f feature) bool { return f.name == j.Feature.Name })]
	s, err := newSetup(ctx, f, j)
	if err != nil {
		return err
	}
	prepare := f.ours
	if j.Feature.Variant == withAlternative {
		prepare = f.alternative
	}
	call, err := prepare(ctx, s)
	if err != nil {
		return err
	}
	if err := errors.Join(call(), waitForStart()); err != nil { // the first call opens connections and loads scripts
		return err
	}

	var latencies []time.Duration
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for start := time.Now(); len(latencies) < minFeatureCalls || time.Since(start) < j.Duration; {
		callStart := time.Now()
		if err := call(); err != nil {
			return err
		}
		latencies = append(latencies, time.Since(callStart))
	}
	runtime.ReadMemStats(&after)

	memory := float64(after.TotalAlloc-before.TotalAlloc) / float64(len(latencies))
	if f.isCommand {
		s.weighsCommands = true // this slows the call down, so it is not timed
		if err := call(); err != nil {
			return err
		}
		memory = float64(s.commandBytes.Load())
	}
	return report(sample{medianLatency: microseconds(quantile(latencies, 0.5)), bytesPerCall: memory})
}

// runQuietly runs cmd, and puts its output into the error if it fails.
func runQuietly(cmd *exec.Cmd) error {
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", cmd, err, output)
	}
	return nil
}
