package linear_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/keys"
	"github.com/redlatch/redlatch/internal/proxy"
	"github.com/redlatch/redlatch/internal/script"
)

// locks are the keys of each lock: the hold, and the line.
var locks = map[string]func(name string) []string{
	"mutex":     func(name string) []string { return append([]string{name}, keys.Siblings(name, "line")...) },
	"rw":        func(name string) []string { return keys.Siblings(name, "rw", "rw:line") },
	"semaphore": func(name string) []string { return append([]string{name}, keys.Siblings(name, "permits:line")...) },
}

// A call is what a client asks of a node.
type call struct {
	verb   string // acquire, extend, release
	kind   script.Kind
	id     string
	expiry int64 // ms
	fence  int64 // us; 0: no token
}

// run makes the call.
func (c call) run(ctx context.Context, node core.Scripter, keys []string) ([]int64, error) {
	h := script.Hold{Kind: c.kind, ID: c.id, Expiry: time.Duration(c.expiry) * time.Millisecond, Keys: keys}
	sent := h.Release(0, "", 0, script.Ticket{})
	switch c.verb {
	case "acquire":
		sent = h.Acquire(c.fence, 1, 0, script.Ticket{})
	case "extend":
		sent = h.Extend(c.fence)
	}
	return sent.Run(ctx, node, func() {})
}

// A history is what the clients of one lock did and saw.
type history struct {
	*testing.T
	lock  string
	keys  []string
	began time.Time

	mu   sync.Mutex
	list []porcupine.Operation
}

func newHistory(t *testing.T, lock, name string) *history {
	return &history{T: t, lock: lock, keys: locks[lock](name), began: time.Now()}
}

// A client uses a lock. With a proxy it loses some of its replies.
type client struct {
	*history
	*rand.Rand
	id    int
	node  core.Scripter
	proxy *proxy.Proxy
	old   call // an earlier acquire, whose hold may be anybody's by now
}

// faults bounds how many replies a client loses: each multiplies the orders to be tried,
// most of all where two clients lose theirs at once, so they take turns.
const faults = 3

// work makes n calls.
func (c *client) work(n int) {
	var held *call
	for i := range n {
		cut := 0
		if c.proxy != nil && (i+1+c.id*n/(2*faults+2))%(n/(faults+1)) == 0 {
			cut = 1 + c.IntN(3)
		}
		next := c.fresh()
		if held != nil {
			switch dice := c.IntN(100); {
			case dice < 40:
				next = *held
				next.verb = "release"
			case dice < 70:
				next = *held
				next.verb = "extend"
			case dice < 85: // acquires again, as a resent script does
				next = *held
			} // else it lets the hold lapse
			if next.verb != "acquire" && c.IntN(8) == 0 && c.old.id != "" {
				next = call{next.verb, c.old.kind, c.old.id, next.expiry, c.old.fence} // a late one, for a hold of long ago
			} else if c.lock == "rw" && c.IntN(16) == 0 { // an entry of the other side is not its own
				next.kind, next.fence = map[script.Kind]script.Kind{script.Reader: script.Writer, script.Writer: script.Reader}[next.kind], 0
			}
			next.expiry = c.expiry()
		}
		a := c.run(next, cut)
		if held != nil && (next.verb == "release" || next.id != held.id || !a.unknown && a.status() != 1) {
			c.old, held = *held, nil
		}
		if next.verb == "acquire" && (a.unknown || a.status() == 1) {
			held = &next
		}
		time.Sleep(time.Duration(c.IntN(4000)) * time.Microsecond) // lets holds lapse
	}
}

// expiry is short enough to lapse between two calls.
func (c *client) expiry() int64 { return 4 + c.Int64N(25) }

// fresh returns an acquire by a new id.
func (c *client) fresh() call {
	f := call{verb: "acquire", kind: script.Mutex, id: fmt.Sprintf("%016x", c.Uint64()), expiry: c.expiry(), fence: time.Now().UnixMicro()}
	switch c.lock {
	case "rw":
		if f.kind = script.Writer; c.IntN(2) > 0 { // with more readers no writer would get in
			f.kind, f.fence = script.Reader, 0
		}
	case "semaphore":
		f.kind = script.Permit(2 + c.IntN(8)/7) // seldom another limit
	}
	if f.fence > 0 && c.IntN(8) == 0 { // a clock that is an hour off
		f.fence += (2*c.Int64N(2) - 1) * time.Hour.Microseconds()
	}
	return f
}

// run makes a call and records it. cut says how to lose the reply: 1 after the script has
// run, 2 before, 3 while it runs.
func (c *client) run(in call, cut int) answer {
	ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
	defer cancel()
	var lost sync.WaitGroup
	if cut == 1 {
		c.proxy.DropReply()
	} else if cut > 1 {
		before := c.proxy.Stats().Marked
		if cut == 2 {
			c.proxy.Stall(proxy.Requests)
		}
		lost.Go(func() {
			if err := c.proxy.Await(ctx, func(s proxy.Stats) bool { return s.Marked > before }); err != nil {
				c.Errorf("the request that was to be cut: %v", err)
			}
			c.proxy.Cut()
			c.proxy.Resume()
		})
	}
	called := time.Since(c.began)
	reply, err := in.run(ctx, c.node, c.keys)
	returned := time.Since(c.began)
	lost.Wait()
	op := porcupine.Operation{ClientId: c.id, Input: in, Call: int64(called), Return: int64(returned)}
	a := answer{took: (returned - called).Microseconds() + 1}
	copy(a.reply[:], reply)
	if err != nil {
		if cut == 0 {
			c.Errorf("%v: %v", in, err)
		}
		a, op.Return = answer{unknown: true}, math.MaxInt64
	}
	op.Output = a
	c.mu.Lock()
	c.list = append(c.list, op)
	c.mu.Unlock()
	return a
}

// record lets clients use a lock at addr, n calls each. The first of them lose replies
// where that is asked for. A breakage changes the scripts.
func record(t *testing.T, addr, lock, name string, seed uint64, clients, n int, lossy bool, broken *breakage) []porcupine.Operation {
	t.Helper()
	h := newHistory(t, lock, name)
	var all sync.WaitGroup
	for id := range clients {
		c := &client{history: h, Rand: rand.New(rand.NewPCG(seed, uint64(id))), id: id, node: connect(t, addr, broken)}
		if lossy && id < 2 {
			p, err := proxy.Start(addr)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(p.Close)
			p.Mark(name)
			c.node, c.proxy = connect(t, p.Addr(), broken), p
		}
		all.Go(func() { c.work(n) })
	}
	all.Wait()
	return h.list
}

// A breakage is an edit of the scripts.
type breakage struct{ old, new string }

// A node sends each call once, with its source. The adapters send a call again whose connection
// broke.
type node struct {
	client *redis.Client
	broken *breakage
}

// connect returns a node at addr with one connection.
func connect(t *testing.T, addr string, broken *breakage) core.Scripter {
	t.Helper()
	r := redis.NewClient(&redis.Options{
		Addr: addr, PoolSize: 1, MaxRetries: -1, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	t.Cleanup(func() { r.Close() })
	return node{r, broken}
}

func (n node) EvalSha(context.Context, string, []string, []string) ([]int64, error) {
	return nil, core.ErrNoScript
}

func (n node) Eval(ctx context.Context, source string, keys, args []string) ([]int64, error) {
	if n.broken != nil {
		source = strings.Replace(source, n.broken.old, n.broken.new, 1)
	}
	wire := []any{"eval", source, len(keys)}
	for _, s := range slices.Concat(keys, args) {
		wire = append(wire, s)
	}
	return n.client.Do(ctx, wire...).Int64Slice()
}
