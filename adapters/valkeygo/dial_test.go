// Code generated from adapters/rueidis/dial_test.go by scripts/valkeygo.sh; DO NOT EDIT.

package valkeygo_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptrace"
	"os/exec"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valkey-io/valkey-go"

	adapter "github.com/redlatch/redlatch/adapters/valkeygo"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/proxy"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// A fullServer imitates maxclients, which the tests cannot set because they share their servers.
type fullServer struct {
	refuser    net.Listener
	room       atomic.Int32 // how many more connections reach the real server
	refusals   atomic.Int32
	handshakes atomic.Int32 // on refused connections
	onRefusal  func(count int32)
}

func newFullServer(t *testing.T, room int32) *fullServer {
	refuser, err := net.Listen("tcp", "127.0.0.1:0")
	want.NoError(t, err)
	t.Cleanup(func() { refuser.Close() })
	go func() {
		for {
			conn, err := refuser.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, "-ERR max number of clients reached\r\n")
			conn.Close()
		}
	}()

	f := &fullServer{refuser: refuser}
	f.room.Store(room)
	return f
}

func (f *fullServer) dial(_ context.Context, addr string, dialer *net.Dialer, _ *tls.Config) (net.Conn, error) {
	if f.room.Add(-1) >= 0 {
		return dialer.Dial("tcp", addr)
	}
	conn, err := dialer.Dial("tcp", f.refuser.Addr().String())
	f.onRefusal(f.refusals.Add(1))
	return watchedConn{conn, "HELLO", &f.handshakes}, err
}

// A client that skips the handshake panics if it wins a race with itself, so this test also counts the handshakes.
func TestContextEndsJustAsAFullServerIsDialed(t *testing.T) {
	for name, tt := range map[string]struct {
		opts    valkey.ClientOption
		room    int32 // for connections after the client's first
		refusal int32 // at which the context ends
		call    func(context.Context, valkey.Client)
	}{
		"PipelineAndWait": {refusal: 1, call: func(ctx context.Context, client valkey.Client) {
			_, _, _ = adapter.New(client).PipelineAndWait(ctx, []core.Call{script("return 1")}, 0, time.Second)
		}},
		"READONLY": {refusal: 1, call: func(ctx context.Context, client valkey.Client) {
			_, _ = adapter.New(client).Eval(ctx, readOnly, []string{"k"}, nil)
		}},
		"Pipeline after READONLY": {room: 1, refusal: 1, call: func(ctx context.Context, client valkey.Client) {
			s := adapter.New(client)
			_, _ = s.Eval(context.Background(), readOnly, []string{"k"}, nil)
			_, _ = s.Eval(ctx, "return 1", []string{"k"}, nil)
		}},
		"check for a closed client": {refusal: 2, call: func(ctx context.Context, client valkey.Client) {
			closed := newClient(t, serverAddrs(t)[0], valkey.ClientOption{})
			closed.Close()
			client.Do(context.Background(), client.B().Arbitrary("QUIT").Build())
			_, _ = adapter.New(&failingOver{client, closed}).Eval(ctx, "return 1", []string{"k"}, nil)
		}},
		"Subscribe": { // with RESP2, the client dials for the dedicated connection, the hooks, and the command
			opts: valkey.ClientOption{AlwaysRESP2: true, DisableCache: true}, room: 1, refusal: 2,
			call: func(ctx context.Context, client valkey.Client) {
				_ = adapter.New(client).Subscribe(ctx, "channel", func() {}, func(string) {})
			},
		},
	} {
		for _, ending := range []string{"canceled", "deadline"} {
			t.Run(name+"/"+ending, func(t *testing.T) {
				server := newFullServer(t, 1+tt.room)
				tt.opts.PipelineMultiplex, tt.opts.DialCtxFn = -1, server.dial
				client := newClient(t, serverAddrs(t)[0], tt.opts)

				callCtx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				server.onRefusal = func(count int32) {
					if count < tt.refusal {
						return
					}
					if ending == "canceled" {
						cancel()
					}
					<-callCtx.Done()
					time.Sleep(20 * time.Millisecond) // lets the end reach other contexts
				}
				tt.call(callCtx, client)

				refusals, handshakes := server.refusals.Load(), server.handshakes.Load()
				if refusals < tt.refusal || handshakes != refusals {
					t.Errorf("got %d refusals and %d handshakes, want at least %d and one for each", refusals, handshakes, tt.refusal)
				}
			})
		}
	}
}

// This test pauses the whole process, so it must not be parallel.
func TestProcessIsPausedJustAsAFullServerIsDialed(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("this test needs SIGSTOP")
	}
	server := newFullServer(t, 1)
	client := newClient(t, serverAddrs(t)[0], valkey.ClientOption{PipelineMultiplex: -1, DialCtxFn: server.dial})

	callCtx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	server.onRefusal = func(int32) {
		<-callCtx.Done()
		time.Sleep(20 * time.Millisecond) // lets the allowance begin
		if err := exec.Command("sh", "-c", "kill -STOP $PPID && sleep 2; kill -CONT $PPID").Run(); err != nil {
			t.Error(err)
		}
		time.Sleep(20 * time.Millisecond) // lets overdue timers fire
	}
	_, _, _ = adapter.New(client).PipelineAndWait(callCtx, []core.Call{script("return 1")}, 0, time.Second)

	if refusals, handshakes := server.refusals.Load(), server.handshakes.Load(); refusals != 1 || handshakes != 1 {
		t.Errorf("got %d refusals and %d handshakes, want one of each", refusals, handshakes)
	}
}

// A starved process can take seconds from the dial to the handshake, while its timers go on.
func TestConnectionToAFullServerIsSetUpSlowly(t *testing.T) {
	server := newFullServer(t, 1)
	callCtx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	client := newClient(t, serverAddrs(t)[0], valkey.ClientOption{
		PipelineMultiplex: -1,
		DialCtxFn: func(ctx context.Context, addr string, dialer *net.Dialer, _ *tls.Config) (net.Conn, error) {
			if trace := httptrace.ContextClientTrace(ctx); trace != nil {
				trace.ConnectStart("tcp", addr) // as net.Dialer does if it gets the context
			}
			return server.dial(ctx, addr, dialer, nil)
		},
	})
	server.onRefusal = func(int32) {
		<-callCtx.Done()
		time.Sleep(1500 * time.Millisecond)
	}
	_, _, _ = adapter.New(client).PipelineAndWait(callCtx, []core.Call{script("return 1")}, 0, time.Second)

	if refusals, handshakes := server.refusals.Load(), server.handshakes.Load(); refusals != 1 || handshakes != 1 {
		t.Errorf("got %d refusals and %d handshakes, want one of each", refusals, handshakes)
	}
}

func TestGracePeriodEndsWithItsCall(t *testing.T) {
	isRunning := func() bool {
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
		return strings.Contains(stacks.String(), ".doBlocking.func")
	}
	// await counts steps, as the grace period does, so a busy machine slows both. It gives up after half of them.
	await := func(running bool) {
		for step := 0; isRunning() != running; step++ {
			if step == 10 {
				t.Errorf("the grace period is running: %t, want %t", !running, running)
				return
			}
			time.Sleep(50 * time.Millisecond)
		}
	}

	server := newFullServer(t, 1)
	client := newClient(t, serverAddrs(t)[0], valkey.ClientOption{PipelineMultiplex: -1, DialCtxFn: server.dial})
	callCtx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	server.onRefusal = func(int32) {
		<-callCtx.Done()
		await(true)
	}
	_, _, _ = adapter.New(client).PipelineAndWait(callCtx, []core.Call{script("return 1")}, 0, time.Second)

	if server.refusals.Load() == 0 {
		t.Error("the call has not dialed")
	}
	await(false)
}

func TestSubscribeEndsWithItsContextIfTheCommandGetsNoReply(t *testing.T) {
	p, err := proxy.Start(serverAddrs(t)[0])
	want.NoError(t, err)
	t.Cleanup(p.Close)
	p.Mark("unanswered")
	p.ForgetAt(true)
	client := newClient(t, p.Addr(), valkey.ClientOption{ConnWriteTimeout: time.Hour})

	subscribeCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	returned := make(chan error, 1)
	go func() {
		returned <- adapter.New(client).Subscribe(subscribeCtx, "unanswered", func() {}, func(string) {})
	}()

	waitCtx, stop := context.WithTimeout(ctx, 30*time.Second)
	defer stop()
	want.NoError(t, p.Await(waitCtx, func(s proxy.Stats) bool { return s.Marked > 0 }))
	cancel()
	select {
	case err := <-returned:
		want.ErrorIs(t, err, context.Canceled)
	case <-waitCtx.Done():
		t.Error("Subscribe has not returned")
	}
}
