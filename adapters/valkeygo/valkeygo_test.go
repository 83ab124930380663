// Code generated from adapters/rueidis/rueidis_test.go by scripts/valkeygo.sh; DO NOT EDIT.

package valkeygo_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/valkey-io/valkey-go"

	"github.com/redlatch/redlatch"
	adapter "github.com/redlatch/redlatch/adapters/valkeygo"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/proxy"
)

var ctx = context.Background()

// A failingOver client sends pipelines on a connection that has been closed, as happens during a failover.
type failingOver struct {
	valkey.Client
	closed valkey.Client
}

func (c *failingOver) DoMulti(ctx context.Context, cmds ...valkey.Completed) []valkey.ValkeyResult {
	return c.closed.DoMulti(ctx, cmds...)
}

func TestCheckRejectsNilClients(t *testing.T) {
	for _, client := range []valkey.Client{nil, (*failingOver)(nil)} {
		if _, err := redlatch.New(nil, adapter.New(client)); !errors.Is(err, redlatch.ErrInvalid) {
			t.Errorf("New(%#v) = %v, want ErrInvalid", client, err)
		}
	}
}

func TestConnectionClosedByAFailoverIsNotAClosedClient(t *testing.T) {
	addr := serverAddrs(t)[0]
	client := &failingOver{newClient(t, addr, valkey.ClientOption{}), newClient(t, addr, valkey.ClientOption{})}
	client.closed.Close()

	_, err := adapter.New(client).Eval(ctx, "return 1", []string{"k"}, nil)
	if !errors.Is(err, valkey.ErrClosing) || errors.Is(err, core.ErrClosed) {
		t.Errorf("Eval() = %v, want ErrClosing without core.ErrClosed", err)
	}
}

func TestWrongPasswordIsAPermanentFailure(t *testing.T) {
	var credentials valkey.AuthCredentials
	client := newClient(t, serverAddrs(t)[0], valkey.ClientOption{
		AuthCredentialsFn: func(valkey.AuthCredentialsContext) (valkey.AuthCredentials, error) {
			return credentials, nil
		},
	})
	credentials = valkey.AuthCredentials{Username: "unknown", Password: "wrong"}

	// NewClient has already connected, but a dedicated connection has to authenticate again.
	call := core.Call{Command: "EVAL", Script: "return 1", Keys: []string{"k"}}
	_, _, err := adapter.New(client).PipelineAndWait(ctx, []core.Call{call}, 0, time.Second)
	if err == nil || (&core.NodeError{Err: err}).Temporary() || !strings.Contains(err.Error(), "WRONGPASS") {
		t.Errorf("PipelineAndWait() = %v, want a permanent failure with WRONGPASS", err)
	}
}

func TestDeadlineDoesNotCloseTheSharedConnection(t *testing.T) {
	p, err := proxy.Start(serverAddrs(t)[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	client := newClient(t, p.Addr(), valkey.ClientOption{PipelineMultiplex: -1}) // one connection
	before := p.Stats().Accepted

	p.Delay(400 * time.Millisecond)
	shortCtx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	_, _ = adapter.New(client).Eval(shortCtx, "return 1", []string{"k"}, nil)
	p.Delay(0)

	err = client.Do(ctx, client.B().Ping().Build()).Error()
	if reconnects := p.Stats().Accepted - before; err != nil || reconnects != 0 {
		t.Errorf("the application's next command returned %v after %d reconnects", err, reconnects)
	}
}

func TestConnectionToAReplicaIsReplaced(t *testing.T) {
	for reply, wantDials := range map[string][]int{
		"READONLY You can't write": {0, 1, 1, 2},
		"ERR Error running script (call to f_1): @user_script:1: -READONLY You can't write": {0, 1, 1, 2},
		"OOM command not allowed": {0, 0, 0, 0},
	} {
		p, err := proxy.Start(serverAddrs(t)[0])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Close)
		s := adapter.New(newClient(t, p.Addr(), valkey.ClientOption{PipelineMultiplex: -1}))
		before := p.Stats().Accepted

		// The first call uses the shared connection, which is already open. The second opens one in the pool, and the
		// third closes that.
		var dials []int
		for range wantDials {
			_, err := s.Eval(context.Background(), "return {err = ARGV[1]}", []string{"k"}, []string{reply})
			if err == nil || !strings.Contains(err.Error(), reply) {
				t.Errorf("Eval() = %v, want %s", err, reply)
			}
			dials = append(dials, p.Stats().Accepted-before)
		}
		if !slices.Equal(dials, wantDials) {
			t.Errorf("after %q, the client has opened %d connections, want %d", reply, dials, wantDials)
		}
	}
}

func TestConnectionsAreReusedOnceThePoolIsDrained(t *testing.T) {
	client := newWatchedClient(t, valkey.ClientModeStandalone)
	s := adapter.New(client)
	before := client.dials.Load()

	const readOnly = "return {err = 'READONLY replica'}"
	scripts := slices.Repeat([]string{"return 1"}, 1100)
	scripts[10], scripts[20] = readOnly, readOnly // the second starts the count again
	for _, script := range scripts {
		calls := []core.Call{{Command: "EVAL", Script: script, Keys: []string{"k"}}}
		if _, _, err := s.PipelineAndWait(ctx, calls, 0, time.Second); err != nil {
			t.Fatal(err)
		}
	}
	if dials := client.dials.Load() - before; dials != 1011 {
		t.Errorf("the client has opened %d connections, want 1,010 that were closed and one that is reused", dials)
	}
}

// A watchedClient claims to have the given mode, and counts its connections and their cleanups.
type watchedClient struct {
	valkey.Client
	mode            valkey.ClientMode
	dials, cleanups atomic.Int32
}

func newWatchedClient(t *testing.T, mode valkey.ClientMode) *watchedClient {
	c := &watchedClient{mode: mode}
	c.Client = newClient(t, serverAddrs(t)[0], valkey.ClientOption{
		AlwaysPipelining: true, // only pipelining connections are cleaned up, and any may become one by chance
		DialCtxFn: func(ctx context.Context, addr string, dialer *net.Dialer, _ *tls.Config) (net.Conn, error) {
			c.dials.Add(1)
			conn, err := dialer.DialContext(ctx, "tcp", addr)
			return watchedConn{conn, &c.cleanups}, err
		},
	})
	return c
}

func (c *watchedClient) Mode() valkey.ClientMode { return c.mode }

func (c *watchedClient) DoMulti(ctx context.Context, cmds ...valkey.Completed) []valkey.ValkeyResult {
	if c.mode == valkey.ClientModeCluster && cmds[len(cmds)-1].Commands()[0] == "WAIT" {
		panic("a cluster client may send WAIT to another server than the writes")
	}
	return c.Client.DoMulti(ctx, cmds...)
}

type watchedConn struct {
	net.Conn
	cleanups *atomic.Int32
}

func (c watchedConn) Write(data []byte) (int, error) {
	c.cleanups.Add(int32(bytes.Count(data, []byte("PUNSUBSCRIBE"))))
	return c.Conn.Write(data)
}

// The client panics if the server refuses its cleanup, which a server may start to do at any moment.
func TestClientNeverCleansUpAConnection(t *testing.T) {
	modes := []valkey.ClientMode{valkey.ClientModeStandalone, valkey.ClientModeSentinel, valkey.ClientModeCluster}
	for _, mode := range modes {
		client := newWatchedClient(t, mode)
		s := adapter.New(client)
		for _, script := range []string{"return 1", "return {err = 'READONLY replica'}", "return 1"} {
			calls := []core.Call{{Command: "EVAL", Script: script, Keys: []string{"k"}}}
			_, pipelineErr := s.Pipeline(ctx, calls)
			_, _, waitErr := s.PipelineAndWait(ctx, calls, 0, time.Second)
			if err := errors.Join(pipelineErr, waitErr); err != nil {
				t.Fatal(err)
			}
		}
		subscribeCtx, cancel := context.WithCancel(ctx)
		if err := s.Subscribe(subscribeCtx, "channel", cancel, func(string) {}); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}

		_, release := client.Dedicate()
		release()
		if cleanups := client.cleanups.Load(); cleanups != 1 {
			t.Errorf("%s: the client has cleaned up %d connections, want only the one that the test released", mode, cleanups)
		}
	}
}
