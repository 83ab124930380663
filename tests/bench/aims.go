package bench

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

var drivers = []string{GoRedis, Redigo, Rueidis}

// aims sets what was measured against what the project wants.
func (r *Results) aims() [][]string {
	var rows [][]string
	aim := func(what, wanted, measured string, reached bool) {
		word := "reached"
		if !reached {
			word = "**missed**"
		}
		rows = append(rows, []string{what, wanted, measured, word})
	}
	most := func(what string, bound float64, values []float64) {
		aim(what, fmt.Sprintf("at most %g", bound), told(values), middle(values) <= bound*1.005)
	}
	least := func(what string, bound float64, values []float64) {
		aim(what, fmt.Sprintf("at least %g", bound), told(values), middle(values) >= bound*0.995)
	}

	for _, d := range drivers {
		values := r.each(func(r Round) float64 { return ratio(find(r.One, Again, d).P50, find(r.One, Bare, d).P50) })
		aim("p50 of the bare "+d+" to itself, which is chance", "1, within 0.05", told(values), (middle(values)-1)*(middle(values)-1) <= 0.055*0.055)
	}
	for _, d := range drivers {
		most("lock + unlock, p50 to the bare "+d, 1.15, r.each(func(r Round) float64 { return ratio(find(r.One, Redlatch, d).P50, find(r.One, Bare, d).P50) }))
	}
	for i, d := range drivers {
		most("the same, p10, "+d, []float64{1.6, 1, 1}[i], r.each(func(r Round) float64 { return ratio(find(r.One, Redlatch, d).P10, find(r.One, Bare, d).P10) }))
	}
	for i, d := range drivers { // of which 11 are arguments that a tracer can read, but on rueidis
		most("allocations more than the bare "+d, []float64{16, 16, 8}[i], r.each(func(r Round) float64 { return find(r.One, Redlatch, d).Allocs - find(r.One, Bare, d).Allocs }))
	}
	for _, n := range r.Instructions {
		if ours(n.Contender) {
			most("thousands of instructions of the server for lock + unlock", 125, []float64{n.Pair / 1e3})
		}
	}
	for i, d := range drivers {
		least("64 goroutines on names of their own, pairs/s to the bare "+d, []float64{2.5, 2, 1.2}[i], r.each(func(r Round) float64 { return rate(r.Many, Redlatch, d) / rate(r.Many, Bare, d) }))
	}
	least("the same, redlatch on its slowest client to the fastest other library", 1, r.each(behind))
	for i, d := range drivers[:2] {
		least("64 clients, pairs/s to redsync on "+d, 1, r.each(func(r Round) float64 { return rate(r.Fleet, Redlatch, d) / rate(r.Fleet, "redsync", d) }))
		most("five nodes, p50 to redsync on "+d, []float64{1, 1.1}[i], r.each(func(r Round) float64 { return ratio(find(r.Five, Redlatch, d).P50, find(r.Five, "redsync", d).P50) }))
	}
	for _, h := range r.Hung {
		if ours(h.Contender) {
			x := ratio(h.One.Lock+h.One.Extend+h.One.Release, h.All.Lock+h.All.Extend+h.All.Release)
			most("one of five nodes hung, lock + extension + release to healthy, "+h.Contender.Driver, 1.1, []float64{x})
		}
	}
	for i, clients := range []int{2, 8, 50, 200} {
		for _, library := range []string{Redlatch, Eager} {
			var values []float64
			for _, d := range drivers {
				values = append(values, ratio(r.at(clients, library, d).IdleP50, r.at(clients, "rueidislock", Rueidis).IdleP50))
			}
			most(fmt.Sprintf("idle time p50 at %d clients to rueidislock's, %s on each client", clients, library), []float64{1, 1, 0.4, 0.2}[i], values)
		}
	}
	for _, d := range drivers {
		few, some, many := r.at(8, Redlatch, d), r.at(50, Redlatch, d), r.at(200, Redlatch, d)
		aim("commands for a hand-over at 8, 50, 200 clients, "+d, "at most 6, alike within 1.5",
			fmt.Sprintf("%.1f, %.1f, %.1f", few.Commands, some.Commands, many.Commands),
			max(few.Commands, some.Commands, many.Commands) <= 6 && max(few.Commands, some.Commands, many.Commands) <= 1.5*min(few.Commands, some.Commands, many.Commands))
	}
	for _, h := range r.Long {
		aim(fmt.Sprintf("commands for a hand-over without upkeep, holds of %v, %d clients, %s", LongHold, h.Contest.Clients, h.Contender.Driver),
			fmt.Sprintf("at most %.1f", longBound(h)), fmt.Sprintf("%.1f", h.Commands), h.Commands <= longBound(h))
	}
	for _, d := range drivers {
		h := r.at(50, Redlatch, d)
		aim("grants of a client at 50 clients, most to least, "+d, "at most 1.5", fmt.Sprintf("%d/%d", h.Most, h.Least), h.Least > 0 && float64(h.Most) <= 1.5*float64(h.Least))
	}
	for _, h := range r.Hot {
		two := r.at(2, Redlatch, h.Contender.Driver)
		least(fmt.Sprintf("hand-overs/s of %d goroutines of one process, compared with two processes, %s", h.Goroutines, h.Contender.Driver), 20, []float64{h.PerSecond / max(two.PerSecond, 1)})
		most("the same beside another process, whose longest wait is, in ms, "+h.Contender.Driver, 250, []float64{h.Longest.Seconds() * 1e3})
	}
	for _, h := range r.Held {
		if ours(h.Contender) {
			aim(fmt.Sprintf("%d held leases, expiry 30 s: commands/s, goroutines, lost, %s", h.Leases, h.Contender.Driver), fmt.Sprintf("at most %d, none, 0", h.Leases*11/100),
				fmt.Sprintf("%.0f, %d, %d", h.Commands, h.Goroutines, h.Lost), h.Commands <= float64(h.Leases)*11/100 && h.Goroutines < 10 && h.Lost == 0)
		}
	}
	return rows
}

// each returns a value of each round.
func (r *Results) each(value func(Round) float64) []float64 {
	values := make([]float64, len(r.Rounds))
	for i, round := range r.Rounds {
		values[i] = value(round)
	}
	return values
}

// middle returns the median.
func middle(values []float64) float64 { return Quantile(slices.Clone(values), 0.5) }

// told writes values down, the ratios exactly enough.
func told(values []float64) string {
	words := make([]string, len(values))
	for i, v := range values {
		words[i] = fmt.Sprintf("%.2f", v)
		if v >= 10 {
			words[i] = fmt.Sprintf("%.0f", v)
		}
	}
	return strings.Join(words, " ")
}

// behind compares this library where it is slowest with the others where they are fastest.
func behind(r Round) float64 {
	own, others := 1e12, 1.0
	for _, t := range r.Many {
		switch {
		case ours(t.Contender):
			own = min(own, t.PerSecond)
		case t.Contender.Library != Bare:
			others = max(others, t.PerSecond)
		}
	}
	return own / others
}

func rate(ts []Throughput, library, driver string) float64 {
	for _, t := range ts {
		if t.Contender.Library == library && t.Contender.Driver == driver {
			return t.PerSecond
		}
	}
	return 1
}

// longBound is what a hand-over may cost where holds are long: waiters ask by
// themselves now and then.
func longBound(h HandOver) float64 {
	return 6 + 0.4*float64(h.Contest.Clients)*h.Contest.Hold.Seconds()
}

// together is what a hand-over costs with the upkeep of all clients meanwhile.
func (h HandOver) together() float64 {
	return h.Commands + h.Upkeep*float64(h.Contest.Clients)/h.PerSecond
}

func find(us []Uncontended, library, driver string) Uncontended {
	for _, u := range us {
		if u.Contender.Library == library && u.Contender.Driver == driver {
			return u
		}
	}
	return Uncontended{}
}

// at returns the contest of so many clients.
func (r *Results) at(clients int, library, driver string) HandOver {
	for _, h := range r.HandOvers {
		if h.Contest.Clients == clients && h.Contender.Library == library && h.Contender.Driver == driver {
			return h
		}
	}
	return HandOver{}
}

func ratio(a, b time.Duration) float64 { return float64(a) / float64(max(b, 1)) }

func micros(d time.Duration) string { return fmt.Sprintf("%.0f", float64(d)/1e3) }
