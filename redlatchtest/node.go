package redlatchtest

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"net"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/redlatchtest/server"
)

// A Node is a Redis server in memory: a [core.Scripter] that can do all that locks ask of a client. The zero
// value is an empty server that answers. It is safe for concurrent use.
type Node struct {
	mu        sync.Mutex
	redis     *server.Server // nil: it is empty
	restarts  int
	fails     error         // what calls return; nil: they are served
	hangs     chan struct{} // closed when the node answers again; nil: it does
	calls     map[string]int
	purposes  map[string]string // of scripts, by their SHA-1
	listeners map[*listener]struct{}
}

var (
	_ core.Subscriber = (*Node)(nil)
	_ core.Pipeliner  = (*Node)(nil)
)

// A listener is one subscription.
type listener struct {
	channel  string
	messages chan string
	broken   chan struct{}
}

// errRefused is what a client says of a server that is not there.
var errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}

// Fail lets every call fail with err until [Node.Recover]. err is a server's reply such as "LOADING ..."; nil: the
// server cannot be reached. The data stay.
func (n *Node) Fail(err error) {
	if err == nil {
		err = errRefused
	}
	n.become(err, nil)
	n.disconnect()
}

// Hang leaves every call without an answer until [Node.Recover]. The call ends with its context, or is served then.
func (n *Node) Hang() { n.become(nil, make(chan struct{})) }

// Recover ends Fail and Hang.
func (n *Node) Recover() { n.become(nil, nil) }

// Restart ends Fail and Hang, and the node comes back empty, as a server without persistence does. So leases on it are
// lost: a holder finds out when it extends its lease the next time, or by [redlatch.Lease.Confirm].
func (n *Node) Restart() {
	n.become(nil, nil)
	n.disconnect()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.redis, n.purposes = nil, nil
	n.restarts++
}

func (n *Node) become(fails error, hangs chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hangs != nil {
		close(n.hangs)
	}
	n.fails, n.hangs = fails, hangs
}

func (n *Node) disconnect() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for l := range n.listeners {
		close(l.broken)
	}
	n.listeners = nil
}

// Calls returns how many commands the node has served for a purpose: "acquire", "extend" or "release", for example; ""
// counts all.
func (n *Node) Calls(purpose string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.calls[purpose]
}

// Eval implements [core.Scripter].
func (n *Node) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	return core.PipelineOne(ctx, n, core.Call{Command: "EVAL", Script: source, Keys: keys, Args: args})
}

// EvalSha implements [core.Scripter].
func (n *Node) EvalSha(ctx context.Context, sha1 string, keys, args []string) (any, error) {
	return core.PipelineOne(ctx, n, core.Call{Command: "EVALSHA", Script: sha1, Keys: keys, Args: args})
}

// Route implements [core.Pipeliner]. All keys are on one server.
func (n *Node) Route(string) (server string, ok bool) { return "", true }

// reached waits while the node hangs, and returns an error if the node fails or ctx ends. It is called with mu held, which it
// gives up meanwhile.
func (n *Node) reached(ctx context.Context) error {
	for n.hangs != nil {
		hangs := n.hangs
		n.mu.Unlock()
		select {
		case <-hangs:
		case <-ctx.Done():
		}
		n.mu.Lock()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return n.fails
}

// Pipeline implements [core.Pipeliner].
func (n *Node) Pipeline(ctx context.Context, calls []core.Call) ([]any, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.reached(ctx); err != nil {
		return nil, err
	}
	if n.redis == nil {
		n.start()
	}
	replies := make([]any, len(calls))
	for i, call := range calls {
		c := slices.Concat([]string{call.Command, call.Script, strconv.Itoa(len(call.Keys))}, call.Keys, call.Args)
		replies[i] = n.redis.Do(c...)
		if _, failed := replies[i].(server.Error); !failed {
			n.count(c)
		}
	}
	return replies, nil
}

// start starts the server. Each restart takes it a millisecond by its own clock. So fencing tokens rise, which are
// times, although a test's time stands still.
func (n *Node) start() {
	late := time.Duration(n.restarts) * time.Millisecond
	n.redis = server.New(func() time.Time { return time.Now().Add(late) })
	n.redis.Publish, n.redis.Subscribers = n.publish, n.subscribers
	if n.calls == nil {
		n.calls = map[string]int{}
	}
	n.purposes = map[string]string{}
}

// heading finds the names of the files that a script is made of. The last one is its purpose.
var heading = regexp.MustCompile(`(?m)^-- (\w+)\.lua: `)

// count counts a command that was served.
func (n *Node) count(command []string) {
	purpose := ""
	switch command[0] {
	case "EVAL":
		if files := heading.FindAllStringSubmatch(command[1], -1); files != nil {
			purpose = files[len(files)-1][1]
		}
		sum := sha1.Sum([]byte(command[1]))
		n.purposes[hex.EncodeToString(sum[:])] = purpose
	case "EVALSHA":
		purpose = n.purposes[command[1]]
	}
	n.calls[""]++
	if purpose != "" {
		n.calls[purpose]++
	}
}

// subscribers counts them. It is called with mu held.
func (n *Node) subscribers(channel string) (count int) {
	for l := range n.listeners {
		if l.channel == channel {
			count++
		}
	}
	return count
}

// publish sends a message to the subscribers. It is called with mu held.
func (n *Node) publish(channel, message string) (heard int) {
	for l := range n.listeners {
		if l.channel != channel {
			continue
		}
		heard++
		select {
		case l.messages <- message:
		default: // a server drops a slow subscriber's messages, too
		}
	}
	return heard
}

// Subscribe implements [core.Subscriber].
func (n *Node) Subscribe(ctx context.Context, channel string, ready func(), deliver func(payload string)) error {
	l := &listener{channel, make(chan string, 1024), make(chan struct{})}
	n.mu.Lock()
	if err := n.reached(ctx); err != nil {
		n.mu.Unlock()
		return err
	}
	if n.listeners == nil {
		n.listeners = map[*listener]struct{}{}
	}
	n.listeners[l] = struct{}{}
	n.mu.Unlock()
	defer func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.listeners, l)
	}()
	ready()
	for {
		select {
		case message := <-l.messages:
			deliver(message)
		case <-l.broken:
			return errors.New("connection reset")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
