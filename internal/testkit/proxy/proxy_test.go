package proxy_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/proxy"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// An echo is a server that records each line of text, and replies with "+" and the same text. If the text
// starts with "bad", the reply starts with "-" instead.
type echo struct {
	listener net.Listener
	mu       sync.Mutex
	lines    []string
}

func newEcho(t *testing.T) *echo {
	t.Helper()
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	want.NoError(t, err)
	e := &echo{listener: l}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go e.serve(c)
		}
	}()
	t.Cleanup(func() { l.Close() })
	return e
}

func (e *echo) serve(c net.Conn) {
	defer c.Close()
	for in := bufio.NewScanner(c); in.Scan(); {
		e.mu.Lock()
		e.lines = append(e.lines, in.Text())
		e.mu.Unlock()
		sign := "+"
		if strings.HasPrefix(in.Text(), "bad") {
			sign = "-"
		}
		fmt.Fprintf(c, "%s%s\n", sign, in.Text())
	}
}

func (e *echo) seen() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.Join(e.lines, ",")
}

// A client sends lines through the proxy.
type client struct {
	t *testing.T
	c net.Conn
	r *bufio.Reader
}

func dial(t *testing.T, p *proxy.Proxy) *client {
	t.Helper()
	c, err := net.Dial("tcp", p.Addr())
	want.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(10 * time.Second))
	return &client{t, c, bufio.NewReader(c)}
}

func (c *client) send(text string) {
	c.t.Helper()
	if _, err := c.c.Write([]byte(text)); err != nil {
		c.t.Fatalf("send %q: %v", text, err)
	}
}

func (c *client) want(line string) {
	c.t.Helper()
	if got, err := c.r.ReadString('\n'); err != nil || got != line+"\n" {
		c.t.Fatalf("got %q, %v, want %q", got, err, line)
	}
}

// wantEcho sends a line, and checks that the server's reply comes back.
func (c *client) wantEcho(line string) {
	c.t.Helper()
	c.send(line + "\n")
	c.want("+" + line)
}

func (c *client) wantEnd() {
	c.t.Helper()
	got, err := c.r.ReadString('\n')
	var timeout net.Error
	if err == nil || got != "" || errors.As(err, &timeout) && timeout.Timeout() {
		c.t.Fatalf("got %q, %v, want the end of the connection", got, err)
	}
}

// wantRefused checks that a new connection is reset, which may happen during or after the dial.
func wantRefused(t *testing.T, p *proxy.Proxy) {
	t.Helper()
	refused := p.Stats().Refused
	if c, err := net.Dial("tcp", p.Addr()); err == nil {
		defer c.Close()
		c.SetDeadline(time.Now().Add(10 * time.Second))
		(&client{t, c, bufio.NewReader(c)}).wantEnd()
	}
	await(t, p, func(s proxy.Stats) bool { return s.Refused == refused+1 })
}

func await(t *testing.T, p *proxy.Proxy, ok func(proxy.Stats) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	want.NoError(t, p.Await(ctx, ok))
}

func start(t *testing.T) (*echo, *proxy.Proxy) {
	t.Helper()
	e := newEcho(t)
	p, err := proxy.Start(e.listener.Addr().String())
	want.NoError(t, err)
	t.Cleanup(p.Close)
	return e, p
}

func TestForwardsAndCountsTraffic(t *testing.T) {
	_, p := start(t)
	c := dial(t, p)
	for range 3 {
		c.wantEcho("hello")
	}
	want.Equal(t, "Stats", p.Stats(), proxy.Stats{Accepted: 1, Open: 1, Requests: 3, Replies: 3, Marked: 3})
	c.c.Close()
	await(t, p, func(s proxy.Stats) bool { return s.Open == 0 })
}

func TestReplyArrivesAfterClientClosesItsHalf(t *testing.T) {
	_, p := start(t)
	c := dial(t, p)
	c.send("last\n")
	c.c.(*net.TCPConn).CloseWrite()
	c.want("+last")
	c.wantEnd()
}

func TestCutClosesOnlyExistingConnections(t *testing.T) {
	_, p := start(t)
	a, b := dial(t, p), dial(t, p)
	for _, c := range []*client{a, b} {
		c.wantEcho("x")
	}
	want.Equal(t, "Cut", p.Cut(), 2)
	a.wantEnd()
	b.wantEnd()
	c := dial(t, p)
	c.wantEcho("y")
	want.Equal(t, "Stats.Cut", p.Stats().Cut, 2)
}

func TestForgottenConnectionIsSilent(t *testing.T) {
	e, p := start(t)
	old := dial(t, p)
	old.wantEcho("a")
	want.Equal(t, "Forget", p.Forget(), 1)
	old.send("lost\n")
	await(t, p, func(s proxy.Stats) bool { return s.Requests == 2 })
	c := dial(t, p)
	c.wantEcho("b")
	if got := e.seen(); got != "a,b" {
		t.Errorf("the server got %q, want nothing from the old connection", got)
	}
	old.c.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	var silent net.Error
	if _, err := old.r.ReadByte(); !errors.As(err, &silent) || !silent.Timeout() {
		t.Errorf("got %v on the old connection, want silence", err)
	}
}

func TestRedirectMovesOnlyNewConnections(t *testing.T) {
	first, p := start(t)
	second := newEcho(t)
	old := dial(t, p)
	old.wantEcho("a")
	p.Redirect(second.listener.Addr().String())
	c := dial(t, p)
	c.wantEcho("b")
	old.wantEcho("c")
	if first.seen() != "a,c" || second.seen() != "b" {
		t.Errorf("got %q and %q, want the old connection to stay and the new one to move", first.seen(), second.seen())
	}
}

func TestEndAtDiscardsTheMarkedRequest(t *testing.T) {
	e, p := start(t)
	p.Mark("bad")
	p.EndAt(true)
	for range 2 {
		c := dial(t, p)
		c.wantEcho("good")
		c.send("bad\n")
		c.wantEnd()
	}
	p.EndAt(false)
	c := dial(t, p)
	c.send("bad\n")
	c.want("-bad")
	if got := e.seen(); got != "good,good,bad" {
		t.Errorf("the server has seen %q, want none of the requests at which a connection was cut", got)
	}
	want.Equal(t, "Stats.Cut", p.Stats().Cut, 2)
}

func TestForgetAtDropsTheMarkedRequest(t *testing.T) {
	e, p := start(t)
	p.Mark("marked")
	p.ForgetAt(true)
	old := dial(t, p)
	old.wantEcho("a")
	old.send("marked and lost\n")
	await(t, p, func(s proxy.Stats) bool { return s.Marked == 1 })

	p.Heal()
	c := dial(t, p)
	c.wantEcho("marked")
	if got, open := e.seen(), p.Stats().Open; got != "a,marked" || open != 2 {
		t.Errorf("the server has seen %q and %d connections are open, want a request lost and both open", got, open)
	}
}

func TestRewriteChangesMatchingRequests(t *testing.T) {
	_, p := start(t)
	p.Rewrite(regexp.MustCompile("old"), "$1")
	c := dial(t, p)
	c.wantEcho("a")
	c.send("an old line\n")
	c.want("+an $1 line")

	p.Heal()
	c.wantEcho("old")
	want.Equal(t, "Stats.Rewritten", p.Stats().Rewritten, 1)
}

func TestDialsFailWhileDown(t *testing.T) {
	_, p := start(t)
	old := dial(t, p)
	old.wantEcho("a")

	err := p.WhileDown(t.Context(), func() {
		old.wantEnd()
		if c, err := net.Dial("tcp", p.Addr()); err == nil {
			c.Close()
			t.Error("a dial succeeded")
		}
	})
	if errors.Is(err, proxy.ErrPortLost) {
		t.Skip(err)
	}
	want.NoError(t, err)
	c := dial(t, p)
	c.wantEcho("b")
}

func TestWhileDownReportsALostPort(t *testing.T) {
	_, p := start(t)
	err := p.WhileDown(t.Context(), func() {
		other, err := net.Listen("tcp4", p.Addr())
		want.NoError(t, err)
		t.Cleanup(func() { other.Close() })
	})
	want.ErrorIs(t, err, proxy.ErrPortLost)
}

func TestRefuseResetsOnlyNewConnections(t *testing.T) {
	_, p := start(t)
	old := dial(t, p)
	old.wantEcho("x")
	p.Refuse()
	wantRefused(t, p)
	old.wantEcho("y")
	p.Accept()
	c := dial(t, p)
	c.wantEcho("z")
}

func TestRefuseAppliesToADialInProgress(t *testing.T) {
	_, p := start(t)
	p.BeforeDial(func() {
		p.Refuse()
		p.Cut()
	})
	wantRefused(t, p)
}

func TestClientIsResetIfServerIsUnreachable(t *testing.T) {
	e, p := start(t)
	e.listener.Close()
	wantRefused(t, p)
}

func TestStallHoldsTrafficUntilResume(t *testing.T) {
	tests := []struct {
		name string
		d    proxy.Direction
		seen string // by the server, during the stall
	}{
		{"requests", proxy.Requests, "a"},
		{"replies", proxy.Replies, "a,b"},
		{"both", proxy.Both, "a"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			e, p := start(t)
			c := dial(t, p)
			c.wantEcho("a")
			p.Stall(tt.d)
			c.send("b\n")
			await(t, p, func(s proxy.Stats) bool {
				return s.Requests == 2 && (tt.d != proxy.Replies || s.Replies == 2)
			})
			c.c.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
			if _, err := c.r.Peek(1); err == nil {
				t.Error("a reply came through the stall")
			}
			want.Equal(t, "what the server saw", e.seen(), tt.seen)
			c.c.SetReadDeadline(time.Now().Add(10 * time.Second))
			p.Resume()
			c.want("+b")
			p.Stall(tt.d)
			c.send("c\n")
			p.Cut()
			c.wantEnd()
		})
	}
}

func TestDelayPostponesReplies(t *testing.T) {
	_, p := start(t)
	p.Delay(50 * time.Millisecond)
	c := dial(t, p)
	begin := time.Now()
	c.wantEcho("a")
	if got := time.Since(begin); got < 50*time.Millisecond {
		t.Errorf("the reply took %v, want at least 50ms", got)
	}
}

func TestDropReplyLosesOneReply(t *testing.T) {
	e, p := start(t)
	p.Mark("mark")
	p.DropReply()
	other, c := dial(t, p), dial(t, p)
	other.wantEcho("ping")
	c.send("a ma") // the mark spans two reads
	await(t, p, func(s proxy.Stats) bool { return s.Requests == 2 })
	c.send("rk\n")
	c.wantEnd()
	want.Equal(t, "what the server saw", e.seen(), "ping,a mark")
	c = dial(t, p)
	c.wantEcho("b mark")
	if got := p.Stats(); got.Dropped != 1 || got.Marked != 2 || got.Cut != 1 {
		t.Errorf("got %+v, want 1 dropped, 2 marked, 1 cut", got)
	}
}

func TestDuplicateDeliversMarkedRequestsTwice(t *testing.T) {
	e, p := start(t)
	p.Mark("mark")
	p.Duplicate(true)
	c := dial(t, p)
	for _, line := range []string{"other", "mark", "bad mark"} {
		c.send(line + "\n")
		c.r.Discard(1)
		c.want(line)
	}
	p.Duplicate(false)
	c.wantEcho("mark")
	want.Equal(t, "what the server saw", e.seen(), "other,mark,mark,bad mark,bad mark,mark")
	if got := p.Stats().Duplicated; got != 1 {
		t.Errorf("Duplicated: got %d, want 1: an error reply is not counted", got)
	}
}

func TestAwaitEndsWithItsContext(t *testing.T) {
	_, p := start(t)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	err := p.Await(ctx, func(proxy.Stats) bool { return false })
	want.ErrorIs(t, err, context.Canceled)
}

func TestRecordingsIdentifyConnections(t *testing.T) {
	e, p := start(t)
	p.Record()
	first := dial(t, p)
	first.wantEcho("a")
	second := dial(t, p)
	second.wantEcho("b")

	want.Equal(t, "ForgetMatching", p.ForgetMatching("a"), 1)
	first.send("lost\n")
	first.c.Close()
	await(t, p, func(proxy.Stats) bool { return p.Recordings()[0].Closed })
	second.wantEcho("c")

	want := []proxy.Recording{{Sent: []byte("a\nlost\n"), Closed: true}, {Sent: []byte("b\nc\n")}}
	if got := p.Recordings(); !reflect.DeepEqual(got, want) || e.seen() != "a,b,c" {
		t.Errorf("got %+v, and the server saw %q; want %+v and a,b,c", got, e.seen(), want)
	}
}

func TestCloseEndsStalledConnections(t *testing.T) {
	_, p := start(t)
	c := dial(t, p)
	p.Stall(proxy.Both)
	c.send("a\n")
	await(t, p, func(s proxy.Stats) bool { return s.Requests == 1 })
	p.Close()
	c.wantEnd()
	p.Close()
	if _, err := net.Dial("tcp", p.Addr()); err == nil {
		t.Error("a closed proxy accepted a connection")
	}
}
