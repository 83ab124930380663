package bench

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// middling is the round whose p50 of this library is the one in the middle.
func (r *Results) middling() Round {
	if len(r.Rounds) == 0 {
		return Round{}
	}
	rounds := slices.Clone(r.Rounds)
	slices.SortFunc(rounds, func(a, b Round) int {
		return cmp.Compare(find(a.One, Redlatch, GoRedis).P50, find(b.One, Redlatch, GoRedis).P50)
	})
	return rounds[len(rounds)/2]
}

// A standing is what a contender came to.
type standing struct {
	who   string
	value float64
}

// standings says in a line each who is ahead where.
func (r *Results) standings() []string {
	round := r.middling()
	free := func(us []Uncontended) (s []standing) {
		for _, u := range us {
			if u.Contender.Library != Again {
				s = append(s, standing{u.Contender.String(), float64(u.P50) / 1e3})
			}
		}
		return s
	}
	var many, idle, hot []standing
	for _, t := range round.Many {
		many = append(many, standing{t.Contender.String(), -t.PerSecond / 1e3})
	}
	for _, h := range r.HandOvers {
		if h.Contest.Clients == 50 && h.IdleP50 > 0 {
			idle = append(idle, standing{h.Contender.String(), float64(h.IdleP50) / float64(time.Millisecond)})
		}
	}
	for _, h := range r.Hot {
		hot = append(hot, standing{h.Contender.String(), -h.PerSecond / 1e3})
	}
	return []string{
		inOrder("one caller, a free lock, p50 in us", free(round.One), "%.0f"),
		inOrder("64 callers on names of their own, thousands of pairs a second", many, "%.0f"),
		inOrder("five nodes, p50 in us", free(round.Five), "%.0f"),
		inOrder("50 processes that want one lock, ms from one holder to the next", idle, "%.2f"),
		inOrder("a thousand goroutines of one process that want one lock, thousands of hand-overs a second", hot, "%.0f"),
	}
}

// inOrder writes standings down, the least value first. If more is better, the values are negative.
func inOrder(what string, s []standing, format string) string {
	slices.SortStableFunc(s, func(a, b standing) int { return cmp.Compare(a.value, b.value) })
	words := make([]string, len(s))
	for i, one := range s {
		words[i] = one.who + " " + fmt.Sprintf(format, max(one.value, -one.value))
	}
	return what + ": " + strings.Join(words, ", ")
}

func manyRows(ts []Throughput) (rows [][]string) {
	for _, t := range ts {
		rows = append(rows, []string{t.Contender.String(), fmt.Sprintf("%.0f", t.PerSecond), fmt.Sprintf("%.1f", float64(t.Client)/1e3), fmt.Sprintf("%.1f", float64(t.Server)/1e3)})
	}
	return rows
}

func (r *Results) instructionRows() (rows [][]string) {
	for _, n := range r.Instructions {
		rows = append(rows, []string{n.Contender.String(), fmt.Sprintf("%.0f", n.Pair/1e3)})
	}
	return rows
}

func (r *Results) farRows() (rows [][]string) {
	half := len(r.Far) / 2 // the same contenders come first with 0.5 ms, then with 2
	for i, f := range r.Far[:half] {
		rows = append(rows, []string{f.Contender.String(), micros(f.P50), micros(r.Far[half+i].P50)})
	}
	return rows
}

func (r *Results) growthRows() (rows [][]string) {
	for _, g := range r.Growth {
		rows = append(rows, []string{fmt.Sprint(g.Names), micros(g.P50), micros(g.Server), fmt.Sprintf("%.0f", g.Bytes)})
	}
	return rows
}
