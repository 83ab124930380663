package conformance

import (
	"context"
	"fmt"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/core"
)

var subscriberCases = []testCase{
	{"Subscriber/ReadyAfterConfirmation", testReadyAfterConfirmation,
		"ready is called when the server has confirmed the subscription, and before any message is delivered"},
	{"Subscriber/DeliversInOrder", testDeliversInOrder,
		"deliver is called for each message on the channel, one at a time and in order"},
	{"Subscriber/OwnConnection", testSubscriptionHasItsOwnConnection,
		"Subscribe listens on a connection that it does not share"},
	{"Subscriber/EndsWithItsContext", testSubscriptionEndsWithItsContext,
		"Subscribe returns an error when its context ends, and calls neither function after that"},
	{"Subscriber/LeavesNothingBehind", testSubscriptionLeavesNothingBehind,
		"Subscribe leaves no subscription or goroutine behind"},
	{"Subscriber/DoesNotReconnect", testSubscriptionDoesNotReconnect,
		"Subscribe returns an error when its connection fails, and must not reconnect"},
}

// A subscription is a call of Subscribe in progress.
type subscription struct {
	ready    chan time.Time // when ready was called
	messages chan string
	ended    <-chan error
	cancel   context.CancelFunc

	inCallback atomic.Bool
	returned   atomic.Bool
	violation  atomic.Pointer[string] // how the callbacks were misused
}

// startSubscription calls Subscribe in a new goroutine.
func (e *env) startSubscription(s core.Scripter, channel string) *subscription {
	subscriber := implements[core.Subscriber](e, s)
	ctx, cancel := context.WithCancel(context.Background())
	e.t.Cleanup(cancel)

	const capacity = 1000 // more than any case reads
	sub := &subscription{cancel: cancel}
	sub.ready, sub.messages = make(chan time.Time, capacity), make(chan string, capacity)

	var wasReady atomic.Bool
	ready := func() {
		defer sub.enterCallback()()
		wasReady.Store(true)
		sub.ready <- time.Now()
	}
	deliver := func(message string) {
		defer sub.enterCallback()()
		sub.require(wasReady.Load(), "deliver was called before ready")
		time.Sleep(100 * time.Microsecond) // gives concurrent calls a chance to overlap
		if len(sub.messages) < capacity {
			sub.messages <- message
		}
	}

	sub.ended = async(func() error {
		defer sub.returned.Store(true)
		return subscriber.Subscribe(ctx, channel, ready, deliver)
	})
	return sub
}

func (sub *subscription) enterCallback() (leave func()) {
	sub.require(!sub.inCallback.Swap(true), "two callbacks ran at the same time")
	return func() {
		sub.require(!sub.returned.Load(), "a callback ran after Subscribe had returned")
		sub.inCallback.Store(false)
	}
}

func (sub *subscription) require(ok bool, violation string) {
	if !ok {
		sub.violation.CompareAndSwap(nil, &violation)
	}
}

// subscribe is like startSubscription, and waits until the subscription is ready.
func (e *env) subscribe(s core.Scripter, channel string) *subscription {
	e.Helper()
	sub := e.startSubscription(s, channel)
	select {
	case <-sub.ready:
	case err := <-sub.ended:
		e.Fatalf("Subscribe returned %v before it was ready", err)
	case <-e.ctx.Done():
		e.Fatal("timed out waiting for ready to be called")
	}
	return sub
}

func (e *env) wantEnd(sub *subscription, cause string) {
	e.Helper()
	if err := receive(e, "Subscribe to return after "+cause, sub.ended); err == nil {
		e.Errorf("Subscribe returned nil after %s", cause)
	}
}

func (e *env) checkCallbacks(sub *subscription) {
	e.Helper()
	if violation := sub.violation.Load(); violation != nil {
		e.Fatal(*violation)
	}
}

// publish publishes the messages, and returns how many subscribers of the same server received the last.
func (e *env) publish(s core.Scripter, channel string, messages ...string) any {
	e.Helper()
	const source = `local n; for i = 2, #ARGV do n = redis.call('PUBLISH', ARGV[1], ARGV[i]) end; return n`
	return e.mustSend(s, e.script(source, append([]string{channel}, messages...)...))
}

func testReadyAfterConfirmation(e *env) {
	s, p := e.connectThroughProxy(e.addrs[0])
	const latency = 500 * time.Millisecond
	p.Delay(latency)
	channel, publisher := e.key("channel"), e.connect()

	unsentAt := time.Now() // SUBSCRIBE had not reached the proxy by this time
	sub := e.startSubscription(s, channel)
	e.waitFor("the client to send SUBSCRIBE", func() bool {
		now := time.Now()
		if p.Stats().Marked > 0 {
			return true
		}
		unsentAt = now
		return false
	})
	e.publish(publisher, channel, "early")

	if readyAt := receive(e, "ready to be called", sub.ready); readyAt.Sub(unsentAt) < latency {
		e.Error("ready was called before the server's confirmation could have arrived")
	}
	e.publish(publisher, channel, "after ready")
	for receive(e, "a message that was published after ready", sub.messages) != "after ready" {
		continue
	}
	e.checkCallbacks(sub)
}

func testDeliversInOrder(e *env) {
	s := e.connect()
	channel := e.key("channel *\r\n\xff")
	sub := e.subscribe(s, channel)

	messages := []string{"", " a b ", "\x00\r\n\xff", strings.Repeat("x", 1<<17)}
	for i := range 100 {
		messages = append(messages, strconv.Itoa(i))
	}
	e.publish(s, e.key("channel that matches as a pattern\r\n\xff"), "wrong channel")
	e.publish(s, channel, messages...)

	for i, want := range messages {
		got := receive(e, fmt.Sprintf("message %d", i), sub.messages)
		e.checkCallbacks(sub)
		if got != want {
			e.Fatalf("message %d is %.40q, want %.40q", i, got, want)
		}
	}
}

func testSubscriptionHasItsOwnConnection(e *env) {
	s, p := e.connectThroughProxy(e.addrs[0])
	e.subscribe(s, e.key("first"))
	e.subscribe(s, e.key("second"))
	for range 16 {
		e.mustSend(s, e.script(`return 1`))
	}

	isSubscribe := func(command []string) bool { return command[0] == "SUBSCRIBE" }
	for _, commands := range recordedCommands(p) {
		start := slices.IndexFunc(commands, isSubscribe)
		if start < 0 {
			continue
		}
		for _, command := range commands[start+1:] {
			if isSubscribe(command) || command[0] == "EVAL" {
				e.Fatalf("the connection of a subscription also carried %q", command)
			}
		}
	}
}

func testSubscriptionEndsWithItsContext(e *env) {
	s := e.connect()
	channel := e.key("channel")
	sub := e.subscribe(s, channel)

	e.publish(s, channel, slices.Repeat([]string{"message"}, 500)...)
	receive(e, "the first message", sub.messages)
	sub.cancel() // while the other messages are being delivered
	e.wantEnd(sub, "its context ended")

	time.Sleep(100 * time.Millisecond)
	e.checkCallbacks(sub)
}

func testSubscriptionLeavesNothingBehind(e *env) {
	s := e.connect()
	channel := e.key("channel")
	e.publish(s, channel, "x") // a cluster client starts goroutines for each server when it loads the slot map

	subscribeAndCancel := func() {
		sub := e.subscribe(s, channel)
		sub.cancel()
		e.wantEnd(sub, "its context ended")
	}
	subscribeAndCancel() // a client may start its own goroutines on first use

	// Goroutines inherit profiler labels, which separate ours from those of concurrent cases.
	const subscriptions = 8
	pprof.Do(e.ctx, pprof.Labels("case", e.id), func(context.Context) {
		for range subscriptions {
			subscribeAndCancel()
		}
	})

	e.waitFor("the server to have no subscribers", func() bool { return e.publish(s, channel, "x") == int64(0) })
	e.waitFor("the subscriptions' goroutines to end", func() bool { return countGoroutines(e.id) < subscriptions })
}

// countGoroutines returns the number of goroutines that have a profiler label with the given value.
func countGoroutines(label string) (total int) {
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, 1)
	_, stacks, _ := strings.Cut(profile.String(), "\n") // skips the heading

	for stack := range strings.SplitSeq(stacks, "\n\n") {
		if strings.Contains(stack, label) {
			count, _ := strconv.Atoi(strings.Fields(stack)[0]) // identical stacks are listed once
			total += count
		}
	}
	return total
}

func testSubscriptionDoesNotReconnect(e *env) {
	s, p := e.connectThroughProxy(e.addrs[0])
	sub := e.subscribe(s, e.key("channel"))
	p.Cut()
	e.wantEnd(sub, "the server closed its connection")

	p.Refuse()
	p.Cut()
	sub = e.startSubscription(s, e.key("channel"))
	e.wantEnd(sub, "the server refused its connection")
	if len(sub.ready) > 0 {
		e.Error("ready was called although the server was unreachable")
	}
}
