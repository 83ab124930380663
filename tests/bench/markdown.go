package bench

import (
	"fmt"
	"strings"
	"time"
)

// Markdown returns the page for users.
func (r *Results) Markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, `# Benchmarks

redlatch beside other lock libraries and beside the bare clients, which send SET NX PX, delete the key, and do nothing else.
Ratios hold on other machines, absolute numbers do not. [bench/results.md](../bench/results.md) has the aims and all tables.

Measured on %s (%s, %s on loopback) by `+"`make bench-peers`"+`, in one run.

![Pairs a second of 64 goroutines, and idle time of the lock by number of clients](benchmarks.svg)

## Free locks

A pair is a Lock and its Release. The 64 callers are goroutines of one process that lock 64 different names.

`, r.Date.Format(time.DateOnly), r.Machine, r.Server)
	table(&b, []string{"", "one caller, p50 in us", "allocations", "time of Redis, us", "64 callers, pairs/s", "five nodes, p50 in us"}, r.pairRows())
	fmt.Fprintf(&b, `
## Contended locks

Clients with their own connections want the same lock. Each holds it for %v and comes back after %v. The lock is idle from
one holder's end until the next one has it: p50 in us.

`, ShortHold, Pause)
	table(&b, []string{"", "2 clients", "8", "50", "200", "commands for a hand-over, 50 clients", "least and most grants of a client"}, r.idleRows())
	b.WriteString("\nA thousand goroutines of one process pass a lock on without asking Redis, and another process still gets its turns:\n\n")
	table(&b, []string{"", "hand-overs/s", "the other process's longest wait, ms"}, r.localRows())
	fmt.Fprintf(&b, `
## One of five nodes hangs

p50 in us with healthy nodes -> with a node that accepts connections and never answers. We stopped waiting after %v.

`, Patience)
	table(&b, []string{"", "lock", "extension", "release"}, r.hungRows())
	b.WriteString("\n## Held leases\n\nHeld by one process on one node, with each library's default expiry.\n\n")
	table(&b, []string{"", "leases", "commands/s", "bytes for a lease", "in Redis", "goroutines", "lost"}, r.leaseRows())
	fmt.Fprintf(&b, `
## Method

- The servers are child processes without persistence. Clients and libraries have their defaults, with these exceptions: go-redis
  has ContextTimeoutEnabled, the redigo pool keeps its connections, rueidis pings silent connections every %v, redislock
  retries every 10 ms and holds for 30 s, rueidislock uses one key for a lock, NoLoopTracking and a limit of %v for an attempt.
- Contexts may be cancelled and have no deadline, like the context of a handler. With such a context, and as soon as calls have met,
  rueidis writes and reads in goroutines of its own.
- Contenders take turns, %d pairs at a time, in random order. Tables show the round with the median p50 of %d.
- Commands are counted at the clients, Redis's time by INFO.
- A witness checks that nobody else has the lock. The run fails if two clients ever hold it.
`, rueidisPing, tryNext, inRow, len(r.Rounds))
	return b.String()
}

// pairRows tells of free locks, a row for each contender.
func (r *Results) pairRows() (rows [][]string) {
	round := r.middling()
	for _, u := range round.One {
		c := u.Contender
		if c.Library == Again {
			continue
		}
		five := ""
		if f := find(round.Five, c.Library, c.Driver); f.P50 > 0 {
			five = micros(f.P50)
		}
		rows = append(rows, []string{
			c.String(), micros(u.P50), fmt.Sprintf("%.0f", u.Allocs), micros(u.CPU), fmt.Sprintf("%.0f", rate(round.Many, c.Library, c.Driver)), five,
		})
	}
	return rows
}

// idleRows tells of contended locks, a row for each contender.
func (r *Results) idleRows() (rows [][]string) {
	for _, c := range Waiting() {
		h := r.at(50, c.Library, c.Driver)
		if h.PerSecond == 0 {
			continue
		}
		row := []string{c.String()}
		for _, clients := range []int{2, 8, 50, 200} {
			row = append(row, r.at(clients, c.Library, c.Driver).idle())
		}
		rows = append(rows, append(row, fmt.Sprintf("%.1f", h.Commands), fmt.Sprintf("%d to %d", h.Least, h.Most)))
	}
	return rows
}

func (r *Results) localRows() (rows [][]string) {
	for _, h := range r.Hot {
		rows = append(rows, []string{h.Contender.String(), fmt.Sprintf("%.0f", h.PerSecond), fmt.Sprintf("%.0f", h.Longest.Seconds()*1e3)})
	}
	return rows
}

func (r *Results) leaseRows() (rows [][]string) {
	for _, h := range r.Held {
		rows = append(rows, []string{
			h.Contender.String(), fmt.Sprint(h.Leases), fmt.Sprintf("%.0f", h.Commands), fmt.Sprintf("%.0f", h.Bytes), fmt.Sprintf("%.0f", h.Memory),
			fmt.Sprint(h.Goroutines), fmt.Sprint(h.Lost),
		})
	}
	return rows
}

// Tables returns the page for maintainers: what was aimed at and reached, and all that was measured.
func (r *Results) Tables() string {
	var b strings.Builder
	fmt.Fprintf(&b, `# Results

All that `+"`make bench-peers`"+` measured on %s (%s, %s on loopback). [docs/benchmarks.md](../docs/benchmarks.md) has the
summary and the method. Times are in us.

`, r.Date.Format(time.DateOnly), r.Machine, r.Server)
	for _, s := range r.standings() {
		fmt.Fprintf(&b, "- %s\n", s)
	}
	fmt.Fprintf(&b, "\n## Aims\n\nThe first rows have a value for each of %d rounds; the median counts.\n\n", len(r.Rounds))
	table(&b, []string{"aim", "wanted", "measured", ""}, r.aims())
	b.WriteString("\n## Free locks\n\nOne node, one goroutine. \"Server\" is the processor time of Redis for a pair.\n\n")
	table(&b, []string{"", "p10", "p50", "p99", "allocations", "commands", "server"}, freeRows(r.middling().One))
	b.WriteString("\n64 goroutines of one process, each with its own name; processor time for a pair.\n\n")
	table(&b, []string{"", "pairs/s", "client", "server"}, manyRows(r.middling().Many))
	b.WriteString("\n64 clients with their own connections, as in 64 processes.\n\n")
	table(&b, []string{"", "pairs/s", "client", "server"}, manyRows(r.middling().Fleet))
	if len(r.Instructions) > 0 {
		b.WriteString("\nThousands of instructions that the server executes for a pair, by callgrind.\n\n")
		table(&b, []string{"", "instructions"}, r.instructionRows())
	}
	b.WriteString("\nFive nodes, one goroutine; commands and processor time of all nodes together.\n\n")
	table(&b, []string{"", "p10", "p50", "p99", "allocations", "commands", "server"}, freeRows(r.middling().Five))
	b.WriteString("\np50 on one node with a longer round trip: this is what the proxy adds.\n\n")
	table(&b, []string{"", "0.5 ms", "2 ms"}, r.farRows())
	b.WriteString("\nA pair with go-redis after so many names were locked within minutes, each time another name; bytes of the server's memory for a name.\n\n")
	table(&b, []string{"names", "p50", "server", "bytes"}, r.growthRows())
	fmt.Fprintf(&b, `
## Contended locks

Each client holds the lock for %v and comes back after %v. "Idle" is the time from one holder's end until the next one has the
lock. "Commands" and "server" are for a hand-over. "Grants" are the least, median and most of a client.

`, ShortHold, Pause)
	table(&b, []string{"clients", "", "hand-overs/s", "idle p50", "p99", "commands", "server", "grants"}, handOverRows(r.HandOvers))
	fmt.Fprintf(&b, `
The same with holds of %v. "Upkeep" are the commands a second by which a client checks its connections, "together" those for a
hand-over including the upkeep of all clients.

`, LongHold)
	table(&b, []string{"clients", "", "commands", "wanted at most", "upkeep", "together", "idle p50"}, r.longRows())
	b.WriteString("\nA thousand goroutines of one process want the same lock, first alone, then beside another process.\n\n")
	table(&b, []string{"", "hand-overs/s", "commands for one", "turns of the other", "its longest wait, ms"}, r.hotRows())
	b.WriteString("\n## Held leases\n\nProcessor time in processors.\n\n")
	table(&b, []string{"", "leases", "commands/s", "client", "server", "bytes a lease", "of the server", "goroutines, quiet", "while extending", "lost"}, r.heldRows())
	return b.String()
}

func table(b *strings.Builder, head []string, rows [][]string) {
	fmt.Fprintf(b, "| %s |\n|%s\n", strings.Join(head, " | "), strings.Repeat("---|", len(head)))
	for _, row := range rows {
		fmt.Fprintf(b, "| %s |\n", strings.Join(row, " | "))
	}
}

func freeRows(us []Uncontended) (rows [][]string) {
	for _, u := range us {
		rows = append(rows, []string{
			u.Contender.String(), micros(u.P10), micros(u.P50), micros(u.P99), fmt.Sprintf("%.0f", u.Allocs),
			fmt.Sprintf("%.1f", u.Commands), fmt.Sprintf("%.1f", float64(u.CPU)/1e3),
		})
	}
	return rows
}

func (r *Results) hungRows() (rows [][]string) {
	for _, h := range r.Hung {
		step := func(all, one time.Duration) string {
			if one > Patience-100*time.Millisecond {
				return fmt.Sprintf("%s -> more than %v", micros(all), Patience)
			}
			return fmt.Sprintf("%s -> %s", micros(all), micros(one))
		}
		rows = append(rows, []string{
			h.Contender.String(), step(h.All.Lock, h.One.Lock), step(h.All.Extend, h.One.Extend), step(h.All.Release, h.One.Release),
		})
	}
	return rows
}

// idle is the p50 of the time between two holders, in us.
func (h HandOver) idle() string {
	if h.IdleP50 == 0 {
		return "nobody waited"
	}
	return micros(h.IdleP50)
}

func handOverRows(hs []HandOver) (rows [][]string) {
	for _, h := range hs {
		p99 := micros(h.IdleP99)
		if h.IdleP50 == 0 {
			p99 = ""
		}
		rows = append(rows, []string{
			fmt.Sprint(h.Contest.Clients), h.Contender.String(), fmt.Sprintf("%.0f", h.PerSecond), h.idle(), p99,
			fmt.Sprintf("%.1f", h.Commands), micros(h.CPU), fmt.Sprintf("%d/%d/%d", h.Least, h.Median, h.Most),
		})
	}
	return rows
}

func (r *Results) longRows() (rows [][]string) {
	for _, h := range r.Long {
		rows = append(rows, []string{
			fmt.Sprint(h.Contest.Clients), h.Contender.String(), fmt.Sprintf("%.1f", h.Commands), fmt.Sprintf("%.1f", longBound(h)),
			fmt.Sprintf("%.1f", h.Upkeep), fmt.Sprintf("%.1f", h.together()), h.idle(),
		})
	}
	return rows
}

func (r *Results) hotRows() (rows [][]string) {
	for _, h := range r.Hot {
		rows = append(rows, []string{
			h.Contender.String(), fmt.Sprintf("%.0f", h.PerSecond), fmt.Sprintf("%.3f", h.Commands), fmt.Sprint(h.Turns), fmt.Sprintf("%.0f", h.Longest.Seconds()*1e3),
		})
	}
	return rows
}

func (r *Results) heldRows() (rows [][]string) {
	for _, h := range r.Held {
		rows = append(rows, []string{
			h.Contender.String(), fmt.Sprint(h.Leases), fmt.Sprintf("%.0f", h.Commands), fmt.Sprintf("%.3f", h.ClientCPU), fmt.Sprintf("%.3f", h.ServerCPU),
			fmt.Sprintf("%.0f", h.Bytes), fmt.Sprintf("%.0f", h.Memory), fmt.Sprint(h.Goroutines), fmt.Sprint(h.Peak), fmt.Sprint(h.Lost),
		})
	}
	return rows
}
