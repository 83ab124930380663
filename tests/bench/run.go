package bench

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"time"
)

// Results is what one run has measured.
type Results struct {
	Date         time.Time
	Machine      string
	Server       string
	Rounds       []Round
	Instructions []Instructions // none where there is no valgrind
	Far          []Far
	Growth       []Growth
	HandOvers    []HandOver // short holds
	Long         []HandOver // long holds
	Hot          []Hot
	Hung         []Hung
	Held         []Held
}

// A Round is one of several, in each of which all contenders took turns: what they tell of the same
// thing differs by what the machine does besides.
type Round struct {
	One   []Uncontended // on one node, with the bare clients twice
	Five  []Uncontended // on five nodes
	Many  []Throughput  // 64 goroutines on one node
	Fleet []Throughput  // 64 clients on one node
}

// What a contest of the main table is made of.
const (
	ShortHold = time.Millisecond
	LongHold  = 100 * time.Millisecond
	Pause     = 10 * time.Millisecond
	rounds    = 5
	nodes     = 5
	stepLimit = 8 * time.Minute // a contender that hangs ends the run
)

// Run measures everything. short takes a few seconds in all and is good for nothing but
// to see that it works. say is told what is being measured. With an error come the results
// so far, if there are any. ctx has no deadline, as most contexts of handlers: with a deadline,
// rueidis works in the caller's goroutine until calls have met.
func Run(ctx context.Context, short bool, say func(string)) (_ *Results, err error) {
	s, err := Open(ctx, nodes)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	r := &Results{
		Date:    time.Now().UTC(),
		Machine: fmt.Sprintf("%s/%s, %d processors, %s", runtime.GOOS, runtime.GOARCH, runtime.NumCPU(), runtime.Version()),
		Server:  s.Version(),
	}
	p := plan{1, 1}
	if short {
		p = plan{50, 8}
	}
	for _, step := range []struct {
		name string
		run  func(context.Context, *Servers, plan) error
	}{
		{"lock and unlock of a free name", r.free},
		{"the server's instructions", r.instructions},
		{"longer ways", r.far},
		{"many names", r.growth},
		{"one of five nodes hanging", r.hung},
		{"hand-over under contention", r.handOver},
		{"hand-over after long holds", r.long},
		{"a hot lock in one process", r.hot},
		{"held leases", r.held},
	} {
		say(step.name)
		bounded, cancel := context.WithCancel(ctx)
		timer := time.AfterFunc(stepLimit, cancel)
		err := errors.Join(step.run(bounded, s, p), s.empty(ctx))
		timer.Stop()
		cancel()
		if err != nil {
			return r, fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return r, nil
}

// plan divides counts and times.
type plan struct{ count, time int }

func (p plan) n(n int) int { return max(n/p.count, 2) }

func (p plan) d(d time.Duration) time.Duration { return d / time.Duration(p.time) }

func (r *Results) free(ctx context.Context, s *Servers, p plan) error {
	all := Contenders()
	for _, c := range Select(all, func(c Contender) bool { return c.Library == Bare }) {
		c.Library = Again
		all = append(all, c)
	}
	several := Select(all, func(c Contender) bool { return c.Nodes })
	for range rounds {
		one, err := MeasureUncontended(ctx, s, 1, all, p.n(100), 20*time.Second)
		if err != nil {
			return err
		}
		five, err := MeasureUncontended(ctx, s, nodes, several, p.n(25), 20*time.Second)
		if err != nil {
			return err
		}
		many, err := MeasureThroughput(ctx, s, Contenders(), 64, p.d(600*time.Millisecond))
		if err != nil {
			return err
		}
		round := Round{One: one, Five: five, Many: many}
		for _, c := range Contenders() {
			c.Dial = c.fleet(64)
			fleet, err := MeasureThroughput(ctx, s, []Contender{c}, 64, p.d(400*time.Millisecond))
			if err != nil {
				return err
			}
			round.Fleet = append(round.Fleet, fleet...)
		}
		r.Rounds = append(r.Rounds, round)
	}
	return nil
}

func (r *Results) instructions(ctx context.Context, _ *Servers, p plan) (err error) {
	if _, missing := exec.LookPath("valgrind"); missing != nil {
		return nil
	}
	// A server does not notice which client sends the same commands.
	one := Select(Contenders(), func(c Contender) bool { return c.Driver == GoRedis || c.Library == "rueidislock" })
	r.Instructions, err = MeasureInstructions(ctx, one, p.n(1000))
	return err
}

func (r *Results) far(ctx context.Context, s *Servers, p plan) error {
	for _, added := range []time.Duration{500 * time.Microsecond, 2 * time.Millisecond} {
		far, err := MeasureFar(ctx, s, Contenders(), added, p.n(200))
		if err != nil {
			return err
		}
		r.Far = append(r.Far, far...)
	}
	return nil
}

func (r *Results) growth(ctx context.Context, s *Servers, p plan) error {
	for _, names := range []int{1, 1000, 1e6} {
		g, err := MeasureGrowth(ctx, s, Ours(nil)[0], min(names, max(p.n(1e6), 1000)), p.n(5000))
		if err := errors.Join(err, s.empty(ctx)); err != nil {
			return err
		}
		r.Growth = append(r.Growth, g)
	}
	return nil
}

func (r *Results) hung(ctx context.Context, s *Servers, p plan) error {
	opens := map[string]func([]string) (Client, error){
		Redlatch + GoRedis: dialExtension(goRedisNode),
		Redlatch + Redigo:  dialExtension(redigoNode),
		Redlatch + Rueidis: dialExtension(rueidisNode),
	}
	for _, c := range Select(Contenders(), func(c Contender) bool { return c.Nodes }) {
		open := opens[c.Library+c.Driver]
		if open == nil {
			open = func(addrs []string) (Client, error) { return c.Dial(addrs, nil) }
		}
		h, err := MeasureHung(ctx, s, nodes, nodes-1, c, open, p.n(100), p.n(4))
		if err != nil {
			return err
		}
		r.Hung = append(r.Hung, h)
	}
	return nil
}

func (r *Results) handOver(ctx context.Context, s *Servers, p plan) error {
	waiting := Waiting()
	for i, clients := range []int{2, 8, 50, 200} {
		length := 2 * time.Second
		if clients == 50 {
			length = 6 * time.Second // for the spread of grants
		}
		for turn := range waiting {
			c := waiting[(turn+i)%len(waiting)]
			h, err := MeasureHandOver(ctx, s, c, Contest{Clients: clients, Hold: ShortHold, Pause: Pause, For: p.d(length)})
			if err != nil {
				return err
			}
			r.HandOvers = append(r.HandOvers, h)
		}
	}
	return nil
}

func (r *Results) long(ctx context.Context, s *Servers, p plan) error {
	for _, c := range Select(Contenders(), ours) {
		for _, clients := range []int{8, 50, 200} {
			h, err := MeasureHandOver(ctx, s, c, Contest{Clients: clients, Hold: p.d(LongHold), Pause: Pause, For: p.d(6 * time.Second)})
			if err != nil {
				return err
			}
			r.Long = append(r.Long, h)
		}
	}
	return nil
}

func (r *Results) hot(ctx context.Context, s *Servers, p plan) error {
	for _, c := range Select(Contenders(), ours) {
		h, err := MeasureHot(ctx, s, c, p.n(1000), p.d(2*time.Second))
		if err != nil {
			return err
		}
		r.Hot = append(r.Hot, h)
	}
	return nil
}

func (r *Results) held(ctx context.Context, s *Servers, p plan) error {
	for _, c := range Select(Contenders(), func(c Contender) bool { return ours(c) || c.Library == "rueidislock" }) {
		h, err := MeasureHeld(ctx, s, c, p.n(10000), p.d(10*time.Second))
		if err != nil {
			return err
		}
		r.Held = append(r.Held, h)
	}
	return nil
}

func ours(c Contender) bool { return c.Library == Redlatch }
