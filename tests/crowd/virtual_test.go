package crowd_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/keys"
	"github.com/redlatch/redlatch/tests/sim"
)

// A change is the one thing that is not as usual in a run.
type change struct {
	name    string
	nodes   int                       // 0: one
	servers int                       // behind one address; 0: one
	expiry  time.Duration             // 0: the default
	faulty  bool                      // calls may fail, leases last all the same
	way     func(w *way, process int) // changes how a process reaches a node
	fault   func(c *sim.Cluster)      // happens when leases have been extended once
}

var changes = []change{
	{name: "nothing"},
	{name: "three nodes", nodes: 3},
	{name: "one of three nodes is down", nodes: 3, faulty: true, way: func(w *way, _ int) { _ = w.cluster.Nodes[2].Crash(sim.KeepAll) }},
	{name: "Expiry is short", expiry: 2 * time.Second},
	{name: "clients cannot subscribe", way: func(w *way, _ int) { w.pushless = true }},
	{name: "a proxy shares keys out to servers", servers: 3, way: func(w *way, _ int) {
		w.pushless, w.shared, w.client.HonoursCtx = true, true, true // calls may go together
	}},
	{name: "each process has a database of its own", way: func(w *way, process int) { w.database = place(process) }},
	{name: "a right is missing for 4 s", faulty: true, fault: func(c *sim.Cluster) {
		c.Nodes[0].Trouble(sim.Unauthorized)
		time.AfterFunc(4*time.Second, func() { c.Nodes[0].Relieve(sim.Unauthorized) })
	}},
	{name: "idle connections are closed", faulty: true, fault: func(c *sim.Cluster) {
		for _, cl := range c.Clients {
			cl.Link(0).Stale(10)
		}
	}},
}

func place(process int) string { return fmt.Sprintf("database %d: ", process) }

// A way leads from a process to a node. It watches what the library gives to a client.
type way struct {
	*sim.Link
	cluster  *sim.Cluster
	client   *sim.Client
	pushless bool
	shared   bool   // by all servers of the cluster, each of which has some of the keys
	database string // put before each key, and not before channels

	mu    sync.Mutex
	given map[context.Context]time.Time // with their deadlines
}

func (w *way) EvalSha(ctx context.Context, sha1 string, keys, args []string) ([]int64, error) {
	link, keys := w.to(ctx, keys)
	return link.EvalSha(ctx, sha1, keys, args)
}

func (w *way) Eval(ctx context.Context, source string, keys, args []string) ([]int64, error) {
	link, keys := w.to(ctx, keys)
	return link.Eval(ctx, source, keys, args)
}

func (w *way) Pipeline(ctx context.Context, commands [][]string) ([]any, error) {
	return sim.Together(ctx, commands, func(ctx context.Context, call [][]string) ([]any, error) {
		var link *sim.Link
		there := make([][]string, len(call))
		for i, words := range call {
			first, count := 1, 1
			if words[0] == "EVALSHA" {
				first = 3
				count, _ = strconv.Atoi(words[2])
			}
			var keys []string
			link, keys = w.to(ctx, words[first:first+count])
			there[i] = slices.Concat(words[:first], keys, words[first+count:])
		}
		return link.Pipeline(ctx, there)
	})
}

// to returns where a call goes, and its keys there.
func (w *way) to(ctx context.Context, names []string) (*sim.Link, []string) {
	deadline, _ := ctx.Deadline()
	w.mu.Lock()
	if _, known := w.given[ctx]; !known {
		w.given[ctx] = deadline
	}
	w.mu.Unlock()
	link := w.Link
	if w.shared { // as twemproxy does with hash_tag "{}"
		link = w.client.Link(int(keys.Slot(names[0])) % len(w.cluster.Nodes))
	}
	there := make([]string, len(names))
	for i, name := range names {
		there[i] = w.database + name
	}
	return link, there
}

func (w *way) Subscribe(ctx context.Context, channel string, ready func(), deliver func(string)) error {
	if w.pushless {
		return errors.New("ERR unknown command 'SUBSCRIBE'")
	}
	return w.Link.Subscribe(ctx, channel, ready, deliver)
}

// rewritten tells whether a context has another deadline than when a client was given it.
func (w *way) rewritten() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for ctx, deadline := range w.given {
		if now, _ := ctx.Deadline(); !now.Equal(deadline) {
			return true
		}
	}
	return false
}

// TestCrowd has nothing changed in four seeds, then one thing in each of the next, and so on.
func TestCrowd(t *testing.T) {
	const usual = 4
	round := usual - 1 + len(changes)
	seeds(t, round, func(seed int) {
		ch := changes[max(0, seed%round-usual+1)]
		_ = flag.Set("rapid.seed", strconv.Itoa(seed+1)) // 0 stands for any
		played := false
		rapid.Check(t, func(t *rapid.T) {
			played = true
			expiry := cmp.Or(ch.expiry, 30*time.Second)
			p := plans.Draw(t, "plan")
			t.Logf("%s is changed\n%v", ch.name, p)
			rapid.SyncTest(t, func(t *rapid.T) { virtual(t, ch, expiry, p) })
		})
		if !played {
			t.Error("rapid has made no plan")
		}
	})
}

// seeds calls f with as many seeds, or with one after the other until the time is over that is given.
func seeds(t *testing.T, count int, f func(seed int)) {
	t.Helper()
	first, _ := strconv.Atoi(os.Getenv("REDLATCH_CROWD_SEED"))
	longer, _ := time.ParseDuration(os.Getenv("REDLATCH_CROWD_FOR"))
	seed := first
	for end := time.Now().Add(longer); seed == first || longer == 0 && seed < first+count || time.Now().Before(end); seed++ {
		f(seed)
	}
	t.Logf("seeds %d to %d", first, seed-1)
}

// virtual carries out a plan in virtual time.
func virtual(t *rapid.T, ch change, expiry time.Duration, p plan) {
	config := sim.Config{Seed: p.Seed, Nodes: max(1, ch.nodes, ch.servers), Clients: p.Processes, Near: p.Way / 2, Far: p.Way}
	cluster := sim.New(config, &sim.Stats{})
	defer cluster.Replay()()
	c := &crowd{TB: t, plan: p, expiry: expiry, faulty: ch.faulty}
	if p.Callers["operator"] > 0 {
		c.slack = 5 * time.Millisecond // miniredis cuts a ms off a hold that is revoked
	}
	var processes []process
	var ways []*way
	for i, cl := range cluster.Clients {
		cl.HonoursCtx = p.Punctual
		var nodes []redlatch.Scripter
		for n := range max(1, ch.nodes) {
			w := &way{Link: cl.Link(n), cluster: cluster, client: cl, given: map[context.Context]time.Time{}}
			if ch.way != nil {
				ch.way(w, i)
			}
			nodes, ways = append(nodes, w), append(ways, w)
		}
		locks, err := redlatch.New(&redlatch.Options{Expiry: ch.expiry, GrantByMessage: len(nodes) == 1 && len(processes) == 1}, nodes...)
		if err != nil {
			t.Fatal(err)
		}
		processes = append(processes, process{locks, ways[len(ways)-1].database})
	}
	if ch.fault != nil {
		time.AfterFunc(expiry/2, func() { ch.fault(cluster) })
	}
	ctx := c.begin()
	go func() {
		for ctx.Err() == nil {
			for _, n := range cluster.Nodes {
				c.look(n.Command)
			}
			time.Sleep(expiry / 7)
		}
	}()
	c.run(ctx, processes)
	for _, p := range processes {
		if err := p.Close(); err != nil && !ch.faulty {
			t.Errorf("Close: %v", err)
		}
	}
	idle := 2 * time.Second
	if ch.faulty {
		idle = 0
	}
	c.verdict(idle)
	for _, w := range ways {
		if w.rewritten() {
			t.Errorf("a context that a client was given has another deadline now")
		}
	}
	time.Sleep(10 * time.Minute)
	for _, n := range cluster.Nodes {
		if left := n.Keys(); len(left) > 0 {
			t.Errorf("%q are left ten minutes later", left)
		}
	}
}
