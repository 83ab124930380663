package rueidis_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/rueidis"

	adapter "github.com/redlatch/redlatch/adapters/rueidis"
)

// A crashingServer replies to every command with 1, after a millisecond. It has no socket, so it works in virtual time.
type crashingServer struct {
	crashes  atomic.Int32
	isSilent bool         // a crash drops the connections without closing them
	dials    atomic.Int32 // how many connections it has accepted
}

func (s *crashingServer) connect(t *testing.T, opts rueidis.ClientOption) *adapter.Scripter {
	opts.ForceSingleClient, opts.AlwaysRESP2, opts.DisableCache, opts.PipelineMultiplex = true, true, true, -1
	opts.DialCtxFn = func(context.Context, string, *net.Dialer, *tls.Config) (net.Conn, error) {
		s.dials.Add(1)
		clientEnd, serverEnd := net.Pipe()
		go s.serve(serverEnd, s.crashes.Load())
		return clientEnd, nil
	}
	return adapter.New(newClient(t, "server:6379", opts))
}

func (s *crashingServer) serve(conn net.Conn, earlierCrashes int32) {
	defer conn.Close()
	for buffer := make([]byte, 4096); ; {
		n, err := conn.Read(buffer)
		if err != nil || s.crashes.Load() > earlierCrashes {
			break
		}
		time.Sleep(time.Millisecond)
		commands := strings.Count(string(buffer[:n]), "*")
		_, _ = io.WriteString(conn, strings.Repeat(":1\r\n", commands))
	}
	if s.isSilent {
		_, _ = io.Copy(io.Discard, conn)
	}
}

func eval(s *adapter.Scripter) error {
	_, err := s.Eval(context.Background(), "return 1", []string{"k"}, nil)
	return err
}

// A machine that crashes closes no connections, and the checks of leases must reach the server that replaces it.
func TestCallsAvoidASharedConnectionThatHasGoneSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &crashingServer{isSilent: true}
		s := server.connect(t, rueidis.ClientOption{})
		server.crashes.Add(1)
		lost := make(chan error, 1)
		go func() { lost <- eval(s) }()

		time.Sleep(199 * time.Millisecond)
		if err := eval(s); err != nil {
			t.Errorf("just before a check is resent, Eval() = %v", err)
		}
		if err := <-lost; err == nil {
			t.Error("the call on the dropped connection has succeeded")
		}

		dials := server.dials.Load()
		if err := eval(s); err != nil || server.dials.Load() == dials {
			t.Errorf("afterwards Eval() = %v, want it to succeed on a new shared connection", err)
		}
	})
}

func TestCallsAvoidAPoolWhoseConnectionsHaveBeenClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const idle = 200
		server := new(crashingServer)
		s := server.connect(t, rueidis.ClientOption{DisableAutoPipelining: true})
		var calls sync.WaitGroup
		for range idle {
			calls.Go(func() { _ = eval(s) })
		}
		calls.Wait()
		server.crashes.Add(1)

		for _, want := range []int{2, 1} { // a connection of the pool, and at first also the shared one
			failures := 0
			for range idle {
				if eval(s) != nil {
					failures++
				}
			}
			if failures != want {
				t.Errorf("%d calls have failed, want %d", failures, want)
			}
			time.Sleep(time.Minute)
		}
	})
}
