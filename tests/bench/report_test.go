package bench

import (
	"encoding/xml"
	"errors"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// made returns results that reach every aim except the commands at 200 clients on redigo.
func made() *Results {
	r := &Results{Date: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Machine: "a machine", Server: "a server"}
	p50 := 100 * time.Microsecond
	round := Round{}
	for _, c := range Contenders() {
		u := Uncontended{Contender: c, P10: p50, P50: p50, P99: 2 * p50, Allocs: 20, Commands: 2, CPU: p50 / 4}
		round.One = append(round.One, u)
		if c.Library == Bare {
			u.Contender.Library = Again
			round.One = append(round.One, u)
		}
		many := Throughput{Contender: c, PerSecond: 10000, Client: p50 / 10, Server: p50 / 5}
		if ours(c) {
			many.PerSecond = 30000
		}
		round.Many, round.Fleet = append(round.Many, many), append(round.Fleet, many)
		if c.Nodes {
			if ours(c) {
				u.P50 /= 2
			}
			round.Five = append(round.Five, u)
		}
		for _, clients := range []int{2, 8, 50, 200} {
			h := HandOver{Contender: c, Contest: Contest{Clients: clients, Hold: ShortHold}, PerSecond: 100, IdleP50: 40 * p50, Commands: 4, Least: 10, Median: 10, Most: 11}
			if ours(c) {
				h.IdleP50 = p50
			}
			if c.Driver == Redigo && clients == 200 {
				h.Commands = 40
			}
			r.HandOvers = append(r.HandOvers, h)
			if ours(c) {
				h.Commands, h.PerSecond, h.Upkeep = 4, 10, 0.5
				r.Long = append(r.Long, h)
			}
		}
		if ours(c) {
			r.Hot = append(r.Hot, Hot{Contender: c, Goroutines: 1000, PerSecond: 50000, Turns: 9, Longest: 55 * time.Millisecond})
		}
	}
	for range rounds {
		r.Rounds = append(r.Rounds, round)
	}
	return r
}

func TestMarkdown(t *testing.T) {
	page, tables := made().Markdown(), made().Tables()
	if got := strings.Count(tables, "**missed**"); got != 1 {
		t.Errorf("got %d missed aims, want 1:\n%s", got, tables)
	}
	for _, want := range []string{
		"on 2026-01-02 (a machine, a server on loopback)",
		"| redlatch on go-redis | 100 | 20 | 25 | 30000 | 50 |",
		"| redlatch on redigo | 100 | 100 | 100 | 100 | 4.0 | 10 to 11 |",
		"a limit of 5s for an attempt",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page has no %q:\n%s", want, page)
		}
	}
	for _, want := range []string{
		"- 64 callers on names of their own, thousands of pairs a second: redlatch on go-redis 30, redlatch on redigo 30, redlatch on rueidis 30, bare client on go-redis 10,",
		"| lock + unlock, p50 to the bare rueidis | at most 1.15 | 1.00 1.00 1.00 1.00 1.00 | reached |",
		"| commands for a hand-over at 8, 50, 200 clients, redigo | at most 6, alike within 1.5 | 4.0, 4.0, 40.0 | **missed** |",
		"| 50 | redlatch on go-redis | 4.0 | 6.0 | 0.5 | 6.5 | 100 |",
		"| redlatch on rueidis | 100 | 100 | 200 | 20 | 2.0 | 25.0 |",
	} {
		if !strings.Contains(tables, want) {
			t.Errorf("the tables have no %q", want)
		}
	}
}

func TestSVG(t *testing.T) {
	d := xml.NewDecoder(strings.NewReader(made().SVG()))
	polylines := 0
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if e, ok := token.(xml.StartElement); ok && e.Name.Local == "polyline" {
			polylines++
		}
	}
	if want := len(lines); polylines != want {
		t.Errorf("got %d lines, want %d: one for each library", polylines, want)
	}
}

// README has the numbers and the day of docs/benchmarks.md.
func TestREADMEHasTheseNumbers(t *testing.T) {
	page, err := os.ReadFile("../docs/benchmarks.md")
	readme, err2 := os.ReadFile("../README.md")
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	wants := regexp.MustCompile(`on \d{4}-\d\d-\d\d`).FindAllString(string(page), 1)
	free, _, _ := strings.Cut(string(page), "## Contended locks")
	for _, library := range []string{Redlatch, "redislock", "redsync", "rueidislock"} {
		var p50 []int
		for _, row := range regexp.MustCompile(`\| `+library+` on \S+ \| (\d+) \|`).FindAllStringSubmatch(free, -1) {
			us, _ := strconv.Atoi(row[1])
			p50 = append(p50, us)
		}
		if len(p50) == 0 {
			t.Fatalf("docs/benchmarks.md has no numbers of %s", library)
		}
		want := strconv.Itoa(slices.Min(p50))
		if len(p50) > 1 {
			want += " to " + strconv.Itoa(slices.Max(p50))
		}
		if library != Redlatch {
			want = library + " " + want
		}
		wants = append(wants, want)
	}
	text := strings.ReplaceAll(string(readme), "redislock takes", "redislock")
	for _, want := range wants {
		if !strings.Contains(text, want) {
			t.Errorf("README.md lacks %q", want)
		}
	}
}
