package conformance

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/digest"
	"github.com/redlatch/redlatch/internal/random"
	"github.com/redlatch/redlatch/internal/testkit/proxy"
	"github.com/redlatch/redlatch/internal/testkit/resp"
)

const pollInterval = 5 * time.Millisecond

// An env is what one run of a case works with. Only the case's own goroutine may report failures.
type env struct {
	testing.TB // receives the failures; the suite's own tests intercept them here
	suite

	t   *testing.T      // passed to dial
	ctx context.Context // ends when the case has run out of time
	id  string          // random, and part of every key and channel
}

// run runs one case and reports its failures to report.
func (s suite) run(t *testing.T, report testing.TB, c testCase) {
	ctx, cancel := context.WithTimeout(context.Background(), s.timeout)
	defer cancel()
	defer func() {
		if report.Failed() {
			report.Logf("rule: %s", c.rule)
		}
	}()
	c.run(&env{TB: report, suite: s, t: t, ctx: ctx, id: random.Hex()})
}

// prefix returns a prefix that is unique to the case. Keys that start with it hash to any cluster slot.
func (e *env) prefix() string { return "redlatch-conformance:" + e.id + ":" }

// key returns a key in the same cluster slot as the case's other such keys.
func (e *env) key(name string) string { return "redlatch-conformance:{" + e.id + "}:" + name }

// connect returns a Scripter with a new client for the first server.
func (e *env) connect() core.Scripter { return e.dial(e.t, e.addrs[0]) }

// connectThroughProxy is like connect, with a proxy between the client and the server at addr.
func (e *env) connectThroughProxy(addr string) (core.Scripter, *proxy.Proxy) {
	if e.opts.Discovers != "" {
		e.Skipf("the client would bypass the proxy: %s", e.opts.Discovers)
	}
	p, err := proxy.Start(addr)
	e.must(err, "starting a proxy")
	e.t.Cleanup(p.Close)
	p.Mark(e.id)
	p.Record()

	s := e.dial(e.t, p.Addr())
	e.t.Cleanup(p.Heal) // closing a client may need a round trip
	return s, p
}

// fillPool makes concurrent calls, so that a client with a pool is left with several idle connections.
func (e *env) fillPool(s core.Scripter, p *proxy.Proxy) {
	e.Helper()
	p.Delay(50 * time.Millisecond)
	defer p.Delay(0)

	err := concurrently(8, func(int) error {
		_, err := send(e.ctx, s, e.script(`return 1`))
		return ignoreExhaustedPool(err)
	})
	e.must(err, "concurrent calls")
	e.mustSend(s, e.script(`return 1`))
}

// implements returns s as the optional interface T, or skips the case.
func implements[T any](e *env, s core.Scripter) T {
	optional, ok := s.(T)
	if !ok {
		e.Skipf("the adapter is not a %v", reflect.TypeFor[T]())
	}
	return optional
}

// must ends the case if a step has failed.
func (e *env) must(err error, step string) {
	e.Helper()
	if err != nil {
		e.Fatalf("%s: %v", step, err)
	}
}

// wantError ends the case unless a step has failed with an error that wraps want.
func (e *env) wantError(err, want error, step string) {
	e.Helper()
	if !errors.Is(err, want) {
		e.Fatalf("%s: got %v, want %s", step, err, describeWanted(want))
	}
}

// describeWanted describes what a step should have returned. It names the errors that an adapter has to wrap, because a
// client's own error may have the same text.
func describeWanted(want error) string {
	switch want {
	case nil:
		return "no error"
	case core.ErrClosed:
		return "the adapter to wrap core.ErrClosed"
	case core.ErrNoScript:
		return "the adapter to wrap core.ErrNoScript"
	default:
		return fmt.Sprintf("an error that wraps %q", want)
	}
}

// waitFor polls until done returns true.
func (e *env) waitFor(what string, done func() bool) {
	e.Helper()
	for !done() {
		if e.ctx.Err() != nil {
			e.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(pollInterval)
	}
}

// eventually repeats a step until its error wraps want, or is nil if want is.
func (e *env) eventually(want error, step string, try func() error) {
	e.Helper()
	for err := try(); !errors.Is(err, want); {
		time.Sleep(pollInterval)
		next := try()
		if e.ctx.Err() != nil {
			e.Fatalf("%s: kept getting %v, want %s", step, err, describeWanted(want))
		}
		err = next
	}
}

// receive waits for a value from c.
func receive[T any](e *env, what string, c <-chan T) (value T) {
	e.Helper()
	select {
	case value = <-c:
	case <-e.ctx.Done():
		e.Fatalf("timed out waiting for %s", what)
	}
	return value
}

// async calls f in a new goroutine, and returns a channel for its result.
func async(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return result
}

// concurrently calls f(0) to f(n-1) at the same time. It returns the first error at once.
func concurrently(n int, f func(i int) error) error {
	results := make(chan error, n)
	for i := range n {
		go func() { results <- f(i) }()
	}
	for range n {
		if err := <-results; err != nil {
			return err
		}
	}
	return nil
}

// script returns a call of source with one key.
func (e *env) script(source string, args ...string) core.Call {
	return core.Call{Command: "EVAL", Script: source, Keys: []string{e.key("k")}, Args: args}
}

// byDigest returns the EVALSHA form of an EVAL call.
func byDigest(call core.Call) core.Call {
	call.Command, call.Script = "EVALSHA", digest.Of(call.Script)
	return call
}

// send sends a call through Eval or EvalSha.
func send(ctx context.Context, s core.Scripter, call core.Call) (any, error) {
	if call.Command == "EVALSHA" {
		return s.EvalSha(ctx, call.Script, call.Keys, call.Args)
	}
	return s.Eval(ctx, call.Script, call.Keys, call.Args)
}

// mustSend is like send for a call that has to succeed. It returns the normalized reply.
func (e *env) mustSend(s core.Scripter, call core.Call) any {
	e.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), e.timeout) // so that waitFor reports its own timeout
	defer cancel()

	reply, err := send(ctx, s, call)
	e.must(err, fmt.Sprintf("%s %.60q", call.Command, call.Script))
	return normalize(reply)
}

// normalize returns a copy of reply in which every []byte is a string.
func normalize(reply any) any {
	switch reply := reply.(type) {
	case []byte:
		return string(reply)
	case []any:
		array := make([]any, len(reply))
		for i, element := range reply {
			array[i] = normalize(element)
		}
		return array
	default:
		return reply
	}
}

// checkReply returns an error unless a call has succeeded with the wanted reply.
func checkReply(got any, err error, want any) error {
	if err != nil {
		return err
	}
	if got = normalize(got); !reflect.DeepEqual(got, want) {
		return fmt.Errorf("got %.200s, want %.200s", describe(got), describe(want))
	}
	return nil
}

func describe(reply any) string { return fmt.Sprintf("%#v (%[1]T)", reply) }

// info returns the fields of an INFO section of the server that has key.
func (e *env) info(s core.Scripter, key, section string) map[string]string {
	e.Helper()
	call := core.Call{Command: "EVAL", Script: `return redis.call('INFO', ARGV[1])`}
	call.Keys, call.Args = []string{key}, []string{section}
	text, _ := e.mustSend(s, call).(string)

	fields := map[string]string{}
	for field := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(field, ":")
		fields[name] = value
	}
	return fields
}

// recordedCommands returns the commands that each connection has carried, with their names in upper case.
func recordedCommands(p *proxy.Proxy) (connections [][][]string) {
	for _, recording := range p.Recordings() {
		var commands [][]string
		for reader := bufio.NewReader(bytes.NewReader(recording.Sent)); ; {
			value, _ := resp.Read(reader)
			words, _ := value.([]any)
			if len(words) == 0 {
				break
			}
			command := make([]string, len(words))
			for i, word := range words {
				command[i], _ = word.(string)
			}
			command[0] = strings.ToUpper(command[0])
			commands = append(commands, command)
		}
		connections = append(connections, commands)
	}
	return connections
}
