package virtual_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/tests/sim"
	"github.com/redlatch/redlatch/tests/testkit"
)

const (
	expiry    = 30 * time.Second
	cadence   = expiry / 3
	trip      = 2 * time.Millisecond   // the longest round trip
	near      = 10 * time.Millisecond  // more than a few round trips
	claim     = 100 * time.Millisecond // that a called waiter has to come
	pollClaim = 250 * time.Millisecond // the same for a waiter that cannot be called
	maxPoll   = 800 * time.Millisecond // Options.MaxBusyWait
)

// patient waiters ask once a minute, so they rely on being called.
var patient = redlatch.Options{MinBusyWait: 2 * time.Hour, MaxBusyWait: 2 * time.Hour}

// A world is a calm cluster in a bubble.
type world struct {
	*testing.T
	*sim.Cluster
	stats     *sim.Stats
	providers []*redlatch.Provider
	untidy    bool // something may stay on the nodes for long
}

// in runs a test in a world with that many nodes.
func in(t *testing.T, nodes int, body func(w *world)) {
	t.Helper()
	inCluster(t, sim.Config{Seed: 1, Nodes: nodes}, body)
}

// each runs a test on one node and on three.
func each(t *testing.T, body func(w *world)) {
	t.Helper()
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint("nodes ", n), func(t *testing.T) { in(t, n, body) })
	}
}

// seeds runs a test with several seeds, from which the network's delays and the library's chance follow. Such a test is named
// TestBound, since it takes long: scripts/test.sh runs it without the race detector.
func seeds(t *testing.T, number uint64, config sim.Config, body func(w *world)) {
	t.Helper()
	for seed := range number {
		config.Seed = seed + 1
		inCluster(t, config, func(w *world) {
			w.Cleanup(w.Replay())
			defer w.Heal()
			body(w)
		})
	}
}

// inCluster runs a test in the world of a cluster. In the end nothing may be left in the bubble, nor on the nodes after
// the longest time for which they keep counters.
func inCluster(t *testing.T, config sim.Config, body func(w *world)) {
	t.Helper()
	testkit.Bubble(t, config, func(t *testing.T, c *sim.Cluster, stats *sim.Stats) {
		w := &world{T: t, Cluster: c, stats: stats}
		defer func() {
			for _, p := range w.providers {
				_ = p.Close()
			}
			time.Sleep(10 * time.Minute)
			for _, n := range c.Nodes {
				if left := w.keys(n); len(left) != 0 && !w.untidy {
					t.Errorf("node %d still has %q ten minutes later", n.Index, left)
				}
			}
			synctest.Wait()
		}()
		body(w)
	})
}

// do runs a command on a node, past the library.
func (w *world) do(n *sim.Node, args ...string) any {
	w.Helper()
	reply, err := n.Command(args...)
	if err != nil {
		w.Fatalf("%q: %v", args, err)
	}
	return reply
}

// everywhere runs a command on all nodes.
func (w *world) everywhere(args ...string) {
	w.Helper()
	for _, n := range w.Nodes {
		w.do(n, args...)
	}
}

// keys returns the keys of a node.
func (w *world) keys(n *sim.Node) []string {
	keys := texts(w.do(n, "KEYS", "*"))
	slices.Sort(keys)
	return keys
}

// texts returns what a command answers with several texts.
func texts(reply any) (all []string) {
	for _, text := range reply.([]any) {
		all = append(all, text.(string))
	}
	return all
}

// A client is a process with a provider of its own.
type client struct {
	*sim.Client
	*redlatch.Provider
	w *world
}

// new returns a new client with the default options.
func (w *world) new() *client {
	w.Helper()
	return w.client(redlatch.Options{})
}

// client returns a new client. around, if any, is put before its links to the nodes.
func (w *world) client(opts redlatch.Options, around ...func(*tap)) *client {
	w.Helper()
	return w.listed(opts, func(nodes []core.Scripter) []core.Scripter { return nodes }, around...)
}

// listed is client for a process that lists its nodes in its own way.
func (w *world) listed(opts redlatch.Options, list func([]core.Scripter) []core.Scripter, around ...func(*tap)) *client {
	w.Helper()
	c := w.AddClient()
	nodes := c.Nodes()
	if len(around) > 0 {
		for i := range nodes {
			t := &tap{link: c.Link(i), node: w.Nodes[i], call: pass}
			for _, f := range around {
				f(t)
			}
			nodes[i] = t
		}
	}
	p, err := redlatch.New(&opts, list(nodes)...)
	if err != nil {
		w.Fatal(err)
	}
	w.providers = append(w.providers, p)
	return &client{c, p, w}
}

// beside returns a client next to the only node, whose calls keep their deadlines: callers make them themselves, and calls that
// meet go together as one pipeline. wrap returns what the client has for the node.
func (w *world) beside(opts redlatch.Options, wrap func(*sim.Link) core.Scripter) *client {
	w.Helper()
	c := w.listed(opts, func(nodes []core.Scripter) []core.Scripter {
		w.Clients[len(w.Clients)-1].HonoursCtx = true
		link := nodes[0].(*sim.Link)
		link.SetDelay(40*time.Microsecond, 50*time.Microsecond)
		return []core.Scripter{wrap(link)}
	})
	w.free(w.take(c.mutex().Lock)) // how far the node is
	return c
}

// rotated lists the nodes from the i-th on, and then those before it.
func rotated(i int) func([]core.Scripter) []core.Scripter {
	return func(nodes []core.Scripter) []core.Scripter { return slices.Concat(nodes[i:], nodes[:i]) }
}

// pushless lists nodes that cannot be subscribed to.
func pushless(nodes []core.Scripter) []core.Scripter {
	type clocked interface {
		core.Scripter
		WallClock() time.Time
	}
	for i, n := range nodes {
		nodes[i] = struct{ clocked }{n.(clocked)}
	}
	return nodes
}

func (c *client) mutex() *redlatch.Mutex { return c.Mutex("m") }

func (c *client) rw() *redlatch.RWMutex { return c.RWMutex("m") }

func (c *client) semaphore(limit int) *redlatch.Semaphore {
	s, err := c.Semaphore("m", limit)
	if err != nil {
		c.w.Fatal(err)
	}
	return s
}

// cut cuts or mends all links of a client.
func (c *client) cut(off bool) {
	for i := range c.w.Nodes {
		c.Link(i).Cut(off)
	}
}

// A kind is one of the four things that can be held under the name "m".
type kind struct {
	name       string
	hold, line string // its keys
	side       string // before the ids in the first one
	nodes      []int  // on how many it can be
	lock       func(*client) redlatch.Locker
	next       func(*client) redlatch.Locker // which has to wait while one is held
}

var (
	asMutex  = func(c *client) redlatch.Locker { return c.mutex() }
	asWriter = func(c *client) redlatch.Locker { return c.rw() }
	asReader = func(c *client) redlatch.Locker { return c.rw().RLocker() }
	asPermit = func(c *client) redlatch.Locker { return c.semaphore(1).Locker() }

	mutex  = kind{"mutex", "m", "{m}:line", "", []int{1, 3}, asMutex, asMutex}
	writer = kind{"writer", "{m}:rw", "{m}:rw:line", "w", []int{1, 3}, asWriter, asWriter}
	reader = kind{"reader", "{m}:rw", "{m}:rw:line", "r", []int{1, 3}, asReader, asWriter}
	permit = kind{"permit", "m", "{m}:permits:line", "", []int{1}, asPermit, asPermit}

	kinds = []kind{mutex, writer, reader, permit}
)

// eachKind runs a test for each kind of lock, on one node and on three.
func eachKind(t *testing.T, body func(w *world, k kind)) {
	t.Helper()
	for _, k := range kinds {
		for _, n := range k.nodes {
			t.Run(fmt.Sprint(k.name, " on ", n), func(t *testing.T) { in(t, n, func(w *world) { body(w, k) }) })
		}
	}
}

// put makes a node hold the lock for an unknown client for that long.
func (w *world) put(k kind, n *sim.Node, d time.Duration) {
	w.Helper()
	ms := fmt.Sprint(d.Milliseconds())
	if k.name == "mutex" {
		w.do(n, "SET", k.hold, "gone", "PX", ms)
		return
	}
	w.do(n, "ZADD", k.hold, fmt.Sprint(n.Clock.Now().Add(d).UnixMilli()), k.side+"gone")
	w.do(n, "PEXPIRE", k.hold, ms)
}

// holders returns the ids that have the lock on a node: "called " is before the id of a waiter that
// was called and has not come yet.
func (w *world) holders(k kind, n *sim.Node) (ids []string) {
	w.Helper()
	if k.name == "mutex" {
		if held := w.do(n, "GET", k.hold); held != nil {
			ids = []string{held.(string)}
		}
		return ids
	}
	held := texts(w.do(n, "ZRANGE", k.hold, "0", "-1", "WITHSCORES"))
	for i := 0; i < len(held); i += 2 {
		called := ""
		if strings.HasSuffix(held[i+1], ".25") {
			called = "called "
		}
		ids = append(ids, called+strings.TrimPrefix(held[i], k.side))
	}
	return ids
}

// waiting returns the ids of those in a node's line, the first one first.
func (w *world) waiting(k kind, n *sim.Node) (ids []string) {
	w.Helper()
	for _, ticket := range texts(w.do(n, "ZRANGEBYSCORE", k.line, "-inf", "(0")) {
		_, id, _ := strings.Cut(ticket, "\n")
		ids = append(ids, id)
	}
	return ids
}

// A tap stands before a link and may do something around its calls, which go one by one.
type tap struct {
	link *sim.Link
	node *sim.Node
	call func(verb string, pass func() ([]int64, error)) ([]int64, error) // answers a call; pass lets it through
	edit func(source string) string                                       // changes the scripts that the node runs; nil: it does not
	told func()                                                           // is called before each message is delivered; nil: nothing is
}

// pass lets all calls through.
func pass(_ string, pass func() ([]int64, error)) ([]int64, error) { return pass() }

// counting counts the calls of a verb.
func counting(verb string, count interface{ Add(int64) int64 }) func(*tap) {
	return func(tp *tap) {
		next := tp.call
		tp.call = func(v string, pass func() ([]int64, error)) ([]int64, error) {
			if v == verb {
				count.Add(1)
			}
			return next(v, pass)
		}
	}
}

func (t *tap) WallClock() time.Time { return t.link.WallClock() }

// EvalSha makes the library send each script as source, by which Eval knows it.
func (t *tap) EvalSha(context.Context, string, []string, []string) ([]int64, error) {
	return nil, core.ErrNoScript
}

func (t *tap) Eval(ctx context.Context, source string, keys, args []string) ([]int64, error) {
	verb := testkit.Verb(source)
	if t.edit != nil {
		source = t.edit(source)
	}
	return t.call(verb, func() ([]int64, error) { return t.link.Eval(ctx, source, keys, args) })
}

func (t *tap) Subscribe(ctx context.Context, channel string, ready func(), deliver func(string)) error {
	return t.link.Subscribe(ctx, channel, ready, func(payload string) {
		if t.told != nil {
			t.told()
		}
		deliver(payload)
	})
}

// taking is what takes a lock.
type taking = func(context.Context) (*redlatch.Lease, error)

// take takes what must be free.
func (w *world) take(lock taking) *redlatch.Lease {
	w.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	lease, err := lock(ctx)
	if err != nil {
		w.Fatalf("not free: %v", err)
	}
	time.Sleep(near)
	return lease
}

// refused fails the test unless others have the lock.
func (w *world) refused(lock taking, why string) {
	w.Helper()
	lease, err := lock(w.Context())
	if !errors.Is(err, redlatch.ErrNotAcquired) {
		w.Errorf("got %v, %v, want %v: %s", lease, err, redlatch.ErrNotAcquired, why)
	}
	time.Sleep(near)
}

// free releases leases that must not have been lost.
func (w *world) free(leases ...*redlatch.Lease) {
	w.Helper()
	for _, l := range leases {
		if err := l.Release(w.Context()); err != nil {
			w.Errorf("Release: %v", err)
		}
	}
	time.Sleep(near)
}

// close closes clients' providers, which must go well.
func (w *world) close(cs ...*client) {
	w.Helper()
	for _, c := range cs {
		if err := c.Close(); err != nil {
			w.Errorf("Close: %v", err)
		}
	}
}

// held fails the test if the lease has ended.
func (w *world) held(l *redlatch.Lease, why string) {
	w.Helper()
	if ctx := l.Context(); ctx.Err() != nil {
		w.Errorf("the lease has ended, %v: %s", context.Cause(ctx), why)
	}
}

// lost fails the test unless the lease has been lost.
func (w *world) lost(l *redlatch.Lease, why string) {
	w.Helper()
	if cause := context.Cause(l.Context()); !errors.Is(cause, redlatch.ErrLost) {
		w.Errorf("the cause is %v, want %v: %s", cause, redlatch.ErrLost, why)
	}
}

// within fails the test if something took longer than it may.
func (w *world) within(most, took time.Duration, what string) {
	w.Helper()
	if took > most {
		w.Errorf("%s took %v, want %v at most", what, took, most)
	}
}

// A waiter waits for a lock in a goroutine of its own.
type waiter struct {
	w     *world
	mu    sync.Mutex
	lease *redlatch.Lease
	at    time.Time // when the call returned
	leave context.CancelFunc
}

// wait starts a waiter and returns when it stands in line.
func (w *world) wait(lock taking) *waiter {
	ctx, cancel := context.WithCancel(context.Background())
	wt := &waiter{w: w, leave: cancel}
	go func() {
		lease, err := lock(ctx)
		if err != nil && ctx.Err() == nil && !errors.Is(err, redlatch.ErrClosed) {
			w.Errorf("a waiter got %v", err)
		}
		wt.mu.Lock()
		defer wt.mu.Unlock()
		wt.lease, wt.at = lease, time.Now()
	}()
	w.Cleanup(cancel)
	time.Sleep(near)
	return wt
}

// in returns the waiter's lease, nil while it waits.
func (wt *waiter) in() *redlatch.Lease {
	wt.mu.Lock()
	defer wt.mu.Unlock()
	return wt.lease
}

// within returns the waiter's lease, which must be there before d is over.
func (wt *waiter) within(d time.Duration, why string) *redlatch.Lease {
	wt.w.Helper()
	for end := time.Now().Add(d); wt.in() == nil; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			wt.w.Fatalf("still waiting after %v: %s", d, why)
		}
	}
	return wt.in()
}

// first returns the lease of the waiter that has the lock before the others, and the others.
func (w *world) first(line []*waiter, d time.Duration, why string) (lease *redlatch.Lease, left []*waiter) {
	w.Helper()
	for end := time.Now().Add(d); ; time.Sleep(time.Millisecond) {
		for i, wt := range line {
			if lease := wt.in(); lease != nil {
				return lease, slices.Delete(slices.Clone(line), i, i+1)
			}
		}
		if time.Now().After(end) {
			w.Fatalf("all %d still wait after %v: %s", len(line), d, why)
		}
	}
}

// A tally is what clients came to that wanted one lock again and again.
type tally struct {
	grants  []int         // of each
	longest time.Duration // wait, of all
}

func (r tally) total() (n int) {
	for _, g := range r.grants {
		n += g
	}
	return n
}

// uneven is the most grants of a client to the least.
func (r tally) uneven() float64 {
	return float64(slices.Max(r.grants)) / float64(slices.Min(r.grants))
}

// contend lets clients take locks for that long, each hold one for hold and come back at once. A wait that the end cuts short
// counts, too.
func (w *world) contend(d, hold time.Duration, locks ...taking) tally {
	w.Helper()
	ctx, stop := context.WithCancel(w.Context())
	time.AfterFunc(d, stop)
	r := tally{grants: make([]int, len(locks))}
	var wg sync.WaitGroup
	var mu sync.Mutex // of r.longest
	for i, lock := range locks {
		wg.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				lease, err := lock(ctx)
				mu.Lock()
				r.longest = max(r.longest, time.Since(began))
				mu.Unlock()
				if err != nil {
					if ctx.Err() == nil {
						w.Errorf("client %d: %v", i, err)
					}
					return
				}
				r.grants[i]++
				time.Sleep(hold)
				if err := lease.Release(w.Context()); err != nil {
					w.Errorf("client %d: Release: %v", i, err)
				}
			}
		})
	}
	wg.Wait()
	return r
}
