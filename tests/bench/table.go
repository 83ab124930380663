package main

import (
	"fmt"
	"slices"
	"strings"
)

// A metric is a kind of measurement. Its value is its name in the figure's data.
type metric string

const (
	medianLatency       metric = "p50 µs"
	tailLatency         metric = "p99 µs"
	allocations         metric = "allocations per pair"
	pairsPerSecond      metric = "pairs/s"
	clientTime          metric = "client µs per pair"
	serverTime          metric = "server µs per pair"
	medianGap           metric = "p50 gap µs"
	medianWait          metric = "p50 wait ms"
	tailWait            metric = "p99 wait ms"
	failedRequests      metric = "failed requests"
	batchGrants         metric = "grants to the batch job"
	handOversPerSecond  metric = "hand-overs/s"
	fewestGrants        metric = "fewest grants"
	bytesPerLease       metric = "bytes per lease"
	serverBytesPerLease metric = "server bytes per lease"
	bytesPerCall        metric = "bytes per call"
	goroutinesPerLease  metric = "goroutines per lease"
)

func (m metric) format(value float64) string {
	if m == clientTime || m == serverTime || m == medianWait {
		return fmt.Sprintf("%.1f", value)
	}
	return withCommas(value)
}

func (m metric) higherIsBetter() bool {
	return m == pairsPerSecond || m == handOversPerSecond || m == fewestGrants || m == batchGrants
}

// A column shows one metric from one experiment.
type column struct {
	title   string
	results results
	metric  metric
}

// comparisonTable returns a Markdown table with a row for each contender. Unless baseline is empty,
// each figure is followed by its ratio to that contender's. The last row compares redlatch with the
// best other library, if there is one.
func comparisonTable(contenders []contender, baseline string, columns ...column) string {
	header := []string{""}
	verdicts := []string{"**" + redlatchGoRedis + " ÷ best other library**"}
	for _, col := range columns {
		header = append(header, col.title)
		verdicts = append(verdicts, col.verdict(contenders))
	}

	var rows [][]string
	for _, c := range contenders {
		row := []string{c.name}
		for _, col := range columns {
			row = append(row, col.cell(c.name, baseline))
		}
		rows = append(rows, row)
	}
	if slices.ContainsFunc(contenders, contender.isPeer) {
		rows = append(rows, verdicts)
	}
	return markdownTable(header, rows)
}

func (col column) cell(name, baseline string) string {
	value, ok := col.results.median(name, col.metric)
	if !ok {
		return "failed"
	}
	if base, _ := col.results.median(baseline, col.metric); base > 0 {
		return fmt.Sprintf("%s (%.2f)", col.metric.format(value), value/base)
	}
	return col.metric.format(value)
}

// tolerance is the relative difference below which a verdict calls two figures even.
const tolerance = 0.05

func (col column) verdict(contenders []contender) string {
	var others []float64
	for _, c := range contenders {
		if value, ok := col.results.median(c.name, col.metric); ok && c.isPeer() {
			others = append(others, value)
		}
	}
	ours, ok := col.results.median(redlatchGoRedis, col.metric)
	if !ok || len(others) == 0 {
		return ""
	}

	best, ifHigher, ifLower := slices.Min(others), "worse", "better"
	if col.metric.higherIsBetter() {
		best, ifHigher, ifLower = slices.Max(others), "better", "worse"
	}
	word := "even"
	if ours > best*(1+tolerance) {
		word = ifHigher
	} else if ours < best*(1-tolerance) {
		word = ifLower
	}
	if best == 0 {
		return "**" + word + "**"
	}
	return fmt.Sprintf("**%.2f, %s**", ours/best, word)
}

// withCommas rounds a value that is not negative, and groups its digits in threes.
func withCommas(value float64) string {
	digits := fmt.Sprintf("%.0f", value)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

func markdownTable(header []string, rows [][]string) string {
	var table strings.Builder
	writeRow := func(cells []string) { fmt.Fprintf(&table, "| %s |\n", strings.Join(cells, " | ")) }

	writeRow(header)
	table.WriteString("|---" + strings.Repeat("|--:", len(header)-1) + "|\n")
	for _, row := range rows {
		writeRow(row)
	}
	return table.String()
}
