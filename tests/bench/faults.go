package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/resp"
)

// This file compares how the libraries behave under faults. trial.go runs one trial, and inject.go
// has the faults.

// shortTTL is the TTL with which all the libraries are compared on equal terms.
const shortTTL = 2 * time.Second

// A subject is a library with a particular TTL.
type subject struct {
	contender string
	ttl       time.Duration
}

// extensionInterval returns how often the subject's holder extends its lock.
func (s subject) extensionInterval() time.Duration {
	if s.contender == rueidislockName {
		return s.ttl / 2
	}
	return s.ttl / 3
}

// usualTTLs are the TTLs that the libraries are typically used with.
var usualTTLs = map[string]time.Duration{
	redlatchGoRedis:  redlatchTTL,
	redsyncGoRedis:   redsyncTTL,
	redislockGoRedis: redislockTTL,
	rueidislockName:  rueidislockTTL,
}

func (b *bench) faults(ctx context.Context) string {
	var usualSubjects, shortSubjects []subject
	for _, library := range libraries {
		usualSubjects = append(usualSubjects, subject{library, usualTTLs[library]})
		shortSubjects = append(shortSubjects, subject{library, shortTTL})
	}
	usual, short := b.measureFaults(ctx, usualSubjects), b.measureFaults(ctx, shortSubjects)
	for group, results := range usual {
		b.figureData.keep(string(group.fault), group.library, "two holders s", results.mean(overlapSeconds))
	}

	var stale, fenced int
	for _, f := range allFaults {
		group := trialGroup{f, redlatchGoRedis}
		for _, o := range slices.Concat(usual[group], short[group]) {
			stale += o.staleWrites
			fenced += o.fencedWrites
		}
	}

	return b.faultTable("Two holders, usual TTL", usualSubjects, usual, outcomes.overlapCell) + "\n" +
		b.faultTable("Two holders, same TTL", shortSubjects, short, outcomes.overlapCell) + "\n" +
		b.faultTable("Takeover, same TTL", shortSubjects, short, outcomes.takeoverCell) + "\n" +
		fmt.Sprintf("Fencing tokens would have rejected %d of redlatch's %d stale writes.\n", fenced, stale)
}

// A trialGroup identifies the trials of one fault and one library.
type trialGroup struct {
	fault   fault
	library string
}

// measureFaults subjects each subject to each fault several times.
func (b *bench) measureFaults(ctx context.Context, subjects []subject) map[trialGroup]outcomes {
	var trials []*trial
	for i := range b.trials {
		// The outcome depends on when the fault falls between two extensions, so each trial covers its own
		// share of that interval. A fixed point in each share could be in step with a library's other timers.
		phase := (float64(i) + rand.Float64()) / float64(b.trials)
		for _, f := range allFaults {
			for _, s := range subjects {
				delay := time.Duration(phase * float64(s.extensionInterval()))
				trials = append(trials, &trial{subject: s, fault: f, delay: delay})
			}
		}
	}
	b.runTrials(ctx, trials)

	groups := make(map[trialGroup]outcomes)
	for _, t := range trials {
		if t.err == nil {
			group := trialGroup{t.fault, t.contender}
			groups[group] = append(groups[group], t.outcome)
		}
	}
	return groups
}

// runTrials runs all the trials at the same time, since they mostly wait.
func (b *bench) runTrials(ctx context.Context, trials []*trial) {
	// Keys from earlier sections would delay the server's expiry notifications, which rueidislock needs.
	shared := b.servers.Servers()[0]
	if _, err := resp.Do(ctx, shared.Addr(), "FLUSHALL"); err != nil {
		b.recordFailure(err)
	}

	// Launching processes takes enough CPU to disturb a holder, so no trial runs until all are ready.
	for _, t := range trials {
		t.err = t.launch(ctx, shared)
	}

	var wg sync.WaitGroup
	for _, t := range trials {
		wg.Go(func() {
			defer t.close()
			if t.err == nil {
				t.outcome, t.err = t.run(ctx)
			}
		})
		time.Sleep(100 * time.Millisecond) // avoids a burst of requests
	}
	wg.Wait()

	for _, t := range trials {
		if t.err != nil && ctx.Err() == nil {
			b.recordFailure(fmt.Errorf("%s, TTL %v, %s: %w", t.contender, t.ttl, t.fault, t.err))
		}
	}
}

// outcomes are those of one group of trials.
type outcomes []outcome

func (group outcomes) mean(value func(outcome) float64) float64 {
	var sum float64
	for _, o := range group {
		sum += value(o)
	}
	return sum / float64(len(group))
}

func (group outcomes) where(keep func(outcome) bool) outcomes {
	return slices.DeleteFunc(slices.Clone(group), func(o outcome) bool { return !keep(o) })
}

func overlapSeconds(o outcome) float64  { return o.overlap.Seconds() }
func takeoverSeconds(o outcome) float64 { return o.takeover.Seconds() }
func wasTakenOver(o outcome) bool       { return o.takenOver }
func wasAbandoned(o outcome) bool       { return !o.takenOver && !o.kept }
func wasKept(o outcome) bool            { return o.kept }

// overlapCell gives the mean and the longest time with two holders.
func (group outcomes) overlapCell() string {
	var longest time.Duration
	for _, o := range group {
		longest = max(longest, o.overlap)
	}
	switch {
	case longest > 0:
		return fmt.Sprintf("%.2f s (%.2f)", group.mean(overlapSeconds), longest.Seconds())
	case len(group.where(wasAbandoned)) == len(group):
		return "no holder"
	default:
		return "none"
	}
}

// takeoverCell gives the mean time until the successor had the lock, or says why it never did.
func (group outcomes) takeoverCell() string {
	var parts []string
	add := func(text string, trials int) {
		if trials == len(group) {
			parts = append(parts, text)
		} else if trials > 0 {
			parts = append(parts, fmt.Sprintf("%s (%d of %d)", text, trials, len(group)))
		}
	}
	takenOver := group.where(wasTakenOver)
	add(fmt.Sprintf("%.1f s", takenOver.mean(takeoverSeconds)), len(takenOver))
	add("lock kept", len(group.where(wasKept)))
	add("no holder", len(group.where(wasAbandoned)))
	return strings.Join(parts, ", ")
}

// faultTable returns a Markdown table with a row for each fault and a column for each subject.
func (b *bench) faultTable(
	title string, subjects []subject, groups map[trialGroup]outcomes, cell func(outcomes) string,
) string {
	header := []string{title}
	for _, s := range subjects {
		library, _, _ := strings.Cut(s.contender, " ")
		header = append(header, fmt.Sprintf("%s, %.0f s", library, s.ttl.Seconds()))
	}

	var rows [][]string
	for _, f := range allFaults {
		row := []string{string(f)}
		for _, s := range subjects {
			if group := groups[trialGroup{f, s.contender}]; len(group) == b.trials {
				row = append(row, cell(group))
			} else {
				row = append(row, "failed")
			}
		}
		rows = append(rows, row)
	}
	return markdownTable(header, rows)
}
