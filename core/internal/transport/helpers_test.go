package transport_test

import (
	"cmp"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/dispatch"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/internal/workers"
)

const ms = time.Millisecond

// workScript is known to a fake.Node as "work". Unless a test says otherwise, it replies 1.
var workScript = transport.NewScript("-- work.lua: does nothing.")

// newGroup returns a group of the given servers. opts may be nil, and Timeout defaults to 3 s.
func newGroup[S core.Scripter](t *testing.T, opts *core.Options, servers ...S) *transport.Group {
	complete := *cmp.Or(opts, &core.Options{})
	complete.Timeout = cmp.Or(complete.Timeout, 3*time.Second)

	var scripters []core.Scripter
	for _, server := range servers {
		scripters = append(scripters, server)
	}
	events := dispatch.NewQueue(complete.Observer)
	return transport.NewGroup("id", complete, events, workers.NewPool(t.Context()), scripters)
}

// newNode returns the only node of a new group.
func newNode(t *testing.T, opts *core.Options, server core.Scripter) *transport.Node {
	return newGroup(t, opts, server).Nodes()[0]
}

// newCall returns a call of workScript that needs replicas if the group has any.
func newCall(t *testing.T, key string) transport.Call {
	return transport.Call{Ctx: t.Context(), Script: workScript, Keys: []string{key}, Replicate: true}
}

// A pending is a call that has been passed to a node.
type pending struct {
	done   chan struct{}
	result transport.Result
}

// start sends c, and returns when it has completed or is blocked.
func start(node *transport.Node, c transport.Call) *pending {
	p := &pending{done: make(chan struct{})}
	c.Done = func(r transport.Result) {
		p.result = r
		close(p.done)
	}
	node.Send(transport.RequestLane, &c)
	synctest.Wait()
	return p
}

func (p *pending) isDone() bool { return fake.IsClosed(p.done) }

func (p *pending) wait() transport.Result {
	<-p.done
	return p.result
}

// send starts a call with the given key.
func send(t *testing.T, node *transport.Node, key string) *pending {
	return start(node, newCall(t, key))
}

// sendMany starts count calls with different keys, one after another.
func sendMany(t *testing.T, node *transport.Node, prefix string, count int) (calls []*pending) {
	for i := range count {
		calls = append(calls, send(t, node, prefix+strconv.Itoa(i)))
	}
	return calls
}

// call sends a call and waits for its result.
func call(t *testing.T, node *transport.Node) transport.Result { return send(t, node, "key").wait() }

func callErr(t *testing.T, node *transport.Node) error { return call(t, node).Err }

// occupyAllSlots starts as many batches as may be in flight, so that further calls are queued.
func occupyAllSlots(t *testing.T, node *transport.Node, server *fake.Node, reply fake.Handler) {
	server.On("work", reply)
	sendMany(t, node, "slow", tuning.MaxBatchesInFlight)
}

// sentAt returns when the copy that was answered was sent, on the scale of fake.Now.
func sentAt(r transport.Result) time.Duration { return r.SentAt.Monotonic.Sub(fake.Start) }
