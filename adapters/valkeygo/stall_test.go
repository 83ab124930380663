// Code generated from adapters/rueidis/stall_test.go by scripts/valkeygo.sh; DO NOT EDIT.

package valkeygo_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptrace"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valkey-io/valkey-go"

	adapter "github.com/redlatch/redlatch/adapters/valkeygo"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// A stallingServer replies to every command with 1. It has no socket, so it works in virtual time.
type stallingServer struct {
	stallEnds atomic.Pointer[time.Time] // it does not reply before then
	scripts   atomic.Int32              // how many have been written to it

	readErr    error // if not nil, connections other than the first fail with it once they have written a script
	dialErr    error // if not nil, dials other than the first fail with it
	hangsInTLS bool  // they connect, and then wait for their context, as tls.Dialer does
	dials      atomic.Int32
}

// stall returns an adapter whose shared connection has an overdue call, because the server has begun to stall. Its
// client has the dial timeout that we advise for Sentinel.
func (s *stallingServer) stall(t *testing.T, length time.Duration) *adapter.Scripter {
	s.stallEnds.Store(&time.Time{})
	scripter := adapter.New(newClient(t, "server:6379", valkey.ClientOption{
		ForceSingleClient: true, AlwaysRESP2: true, DisableCache: true, PipelineMultiplex: -1,
		Dialer: net.Dialer{Timeout: time.Second}, DialCtxFn: s.dial,
	}))

	s.stallEnds.Store(new(time.Now().Add(length)))
	overdue := make(chan error, 1)
	go func() { overdue <- eval(scripter) }()
	t.Cleanup(func() {
		<-overdue
		time.Sleep(length) // for the server's goroutines
	})
	time.Sleep(200 * time.Millisecond)
	return scripter
}

func (s *stallingServer) dial(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
	isFirst := s.dials.Add(1) == 1
	if !isFirst && s.dialErr != nil {
		return nil, s.dialErr
	}
	if !isFirst && s.hangsInTLS {
		httptrace.ContextClientTrace(ctx).ConnectStart("tcp", addr)
		<-ctx.Done()
		return nil, ctx.Err()
	}

	clientEnd, serverEnd := net.Pipe()
	conn := watchedConn{clientEnd, "EVAL", &s.scripts}
	if isFirst || s.readErr == nil {
		go serveOnes(serverEnd, func() { time.Sleep(time.Until(*s.stallEnds.Load())) })
		return conn, nil
	}
	go serveOnes(serverEnd, func() {})
	return &failingConn{Conn: conn, err: s.readErr}, nil
}

func serveOnes(conn net.Conn, beforeReply func()) {
	defer conn.Close()
	for buffer := make([]byte, 4096); ; {
		n, err := conn.Read(buffer)
		if err != nil {
			return
		}
		beforeReply()
		_, _ = io.WriteString(conn, strings.Repeat(":1\r\n", strings.Count(string(buffer[:n]), "*")))
	}
}

// A failingConn fails every read that follows a script.
type failingConn struct {
	net.Conn
	err       error
	hasScript atomic.Bool
}

func (c *failingConn) Write(data []byte) (int, error) {
	if strings.Contains(string(data), "EVAL") {
		c.hasScript.Store(true)
	}
	return c.Conn.Write(data)
}

func (c *failingConn) Read(data []byte) (int, error) {
	if c.hasScript.Load() {
		return 0, c.err
	}
	return c.Conn.Read(data)
}

// evalWithTimeout sends a script with the default timeout of redlatch, and also returns how long that took.
func evalWithTimeout(s *adapter.Scripter) (time.Duration, error) {
	callCtx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	start := time.Now()
	_, err := s.Eval(callCtx, "return 1", []string{"k"}, nil)
	return time.Since(start).Round(100 * time.Millisecond), err
}

func TestCallWhoseHandshakeTimesOutIsServedAfterTheStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := new(stallingServer)
		took, err := evalWithTimeout(server.stall(t, 2*time.Second))

		want.NoError(t, err)
		want.Equal(t, "its time", took, 1800*time.Millisecond)
		want.Equal(t, "connections", server.dials.Load(), 2)
		want.Equal(t, "scripts, including the overdue one", server.scripts.Load(), 2)
	})
}

// A check has only ten copies in flight, and the client keeps a dead shared connection for 10 s.
func TestCallWhoseHandshakeTimesOutDoesNotStayOnADeadConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		took, err := evalWithTimeout(new(stallingServer).stall(t, time.Minute))
		want.ErrorIs(t, err, context.DeadlineExceeded)
		want.Equal(t, "its time", took, 3*time.Second)
	})
}

// Its slot must be free for a copy that dials again, since the shared connection is probably dead.
func TestCallWhoseDialTimesOutFailsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &stallingServer{dialErr: &net.OpError{Op: "dial", Err: context.DeadlineExceeded}}
		took, err := evalWithTimeout(server.stall(t, time.Minute))
		want.ErrorIs(t, err, server.dialErr)
		want.Equal(t, "its time", took, 0)
	})
}

// Each check has four copies, and only ten may be in flight. So they must end before the next check but one begins.
func TestCallEndsSoonIfItsTLSHandshakeHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		took, err := evalWithTimeout((&stallingServer{hangsInTLS: true}).stall(t, time.Minute))
		want.ErrorIs(t, err, context.Canceled)
		want.Equal(t, "its time", took, 6*time.Second)
	})
}

// A release that was repeated without redlatch's knowledge would look as if the lock had been lost.
func TestCallThatTimesOutAfterItWasSentIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keepAliveTimeout := &net.OpError{Op: "read", Err: os.NewSyscallError("read", syscall.ETIMEDOUT)}
		server := &stallingServer{readErr: keepAliveTimeout}
		_, err := evalWithTimeout(server.stall(t, time.Second))

		want.ErrorIs(t, err, keepAliveTimeout)
		want.Equal(t, "scripts, including the overdue one", server.scripts.Load(), 2)
	})
}
