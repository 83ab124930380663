package redigo_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gomodule/redigo/redis"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/redigo"
	"github.com/redlatch/redlatch/core"
)

var ctx = context.Background()

func TestCheckRejectsPoolsThatCannotConnect(t *testing.T) {
	for name, pool := range map[string]*redis.Pool{"nil": nil, "no dial function": {}} {
		if _, err := redlatch.New(nil, redigo.New(pool)); !errors.Is(err, redlatch.ErrInvalid) {
			t.Errorf("%s: New() = %v, want ErrInvalid", name, err)
		}
	}
}

func TestWrongPasswordIsAPermanentFailure(t *testing.T) {
	pool := newPool(serverAddrs(t)[0], redis.DialUsername("unknown"), redis.DialPassword("wrong"))
	defer pool.Close()

	_, err := redigo.New(pool).Eval(ctx, "return 1", []string{"k"}, nil)
	if err == nil || (&core.NodeError{Err: err}).Temporary() || !strings.Contains(err.Error(), "WRONGPASS") {
		t.Errorf("Eval() = %v, want a permanent failure with WRONGPASS", err)
	}
}

func TestConnectionToAReplicaIsDiscarded(t *testing.T) {
	for reply, wantIdle := range map[string]int{
		"READONLY You can't write": 0,
		"ERR Error running script (call to f_1): @user_script:1: -READONLY You can't write": 0,
		"OOM command not allowed": 1,
	} {
		pool := newPool(serverAddrs(t)[0])
		defer pool.Close()

		_, err := redigo.New(pool).Eval(ctx, "return {err = ARGV[1]}", []string{"k"}, []string{reply})
		if err == nil || !strings.Contains(err.Error(), reply) {
			t.Errorf("Eval() = %v, want %s", err, reply)
		}
		if idle := pool.IdleCount(); idle != wantIdle {
			t.Errorf("after %q, the pool has %d idle connections, want %d", reply, idle, wantIdle)
		}
	}
}

// A cannedSocket needs no server. Each read returns one reply, or fails with err if that is set.
type cannedSocket struct {
	net.Conn
	err error
}

func (s cannedSocket) Read(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	return copy(p, ":1\r\n"), nil
}

func (cannedSocket) Write(p []byte) (int, error)     { return len(p), nil }
func (cannedSocket) SetReadDeadline(time.Time) error { return nil }
func (cannedSocket) Close() error                    { return nil }

func TestOneCallRidsThePoolOfClosedConnections(t *testing.T) {
	const healthy, failing = 3, 200
	for failure, wantIdle := range map[error]int{
		io.EOF:                 healthy,
		os.ErrDeadlineExceeded: healthy + failing - 1, // a stall says nothing about the other connections
	} {
		var socket cannedSocket
		pool := &redis.Pool{
			MaxIdle: healthy + failing,
			Dial:    func() (redis.Conn, error) { return redis.NewConn(socket, 0, 0), nil },
		}

		var conns []redis.Conn
		for len(conns) < pool.MaxIdle {
			if len(conns) == healthy {
				socket.err = failure
			}
			conns = append(conns, pool.Get())
		}
		for _, conn := range conns { // the pool lends the last one first
			conn.Close()
		}

		if _, err := redigo.New(pool).Eval(ctx, "return 1", []string{"k"}, nil); !errors.Is(err, failure) {
			t.Errorf("Eval() = %v, want %v, because the caller has to know that it may have run", err, failure)
		}
		if idle := pool.IdleCount(); idle != wantIdle {
			t.Errorf("after %v, the pool has %d idle connections, want %d", failure, idle, wantIdle)
		}
	}
}

func TestConnectionThatEndsAStallIsDiscarded(t *testing.T) {
	socket := cannedSocket{err: os.ErrDeadlineExceeded}
	pool := &redis.Pool{MaxIdle: 1, Dial: func() (redis.Conn, error) { return redis.NewConn(socket, 0, 0), nil }}
	s := redigo.New(pool)
	if _, err := s.Eval(ctx, "return 1", []string{"k"}, nil); !os.IsTimeout(err) {
		t.Fatalf("Eval() = %v, want a timeout", err)
	}

	socket.err = nil
	for _, wantIdle := range []int{0, 1} {
		if _, err := s.Eval(ctx, "return 1", []string{"k"}, nil); err != nil || pool.IdleCount() != wantIdle {
			t.Errorf("Eval() = %v, and left %d idle connections; want %d", err, pool.IdleCount(), wantIdle)
		}
	}
}

// A tunnel is a socket that ignores deadlines.
type tunnel struct{ net.Conn }

func (tunnel) SetReadDeadline(time.Time) error { return nil }

func TestSocketThatIgnoresDeadlinesIsDiscarded(t *testing.T) {
	socket, err := net.Dial("tcp", serverAddrs(t)[0])
	if err != nil {
		t.Fatal(err)
	}
	pool := &redis.Pool{MaxIdle: 1, Dial: func() (redis.Conn, error) { return redis.NewConn(tunnel{socket}, 0, 0), nil }}
	defer pool.Close()
	unblock := time.AfterFunc(10*time.Second, func() { socket.Close() })

	_, err = redigo.New(pool).Eval(ctx, "return {err = 'READONLY replica'}", []string{"k"}, nil)
	if !unblock.Stop() {
		t.Error("Eval was blocked until the test closed the socket")
	}
	if active := pool.ActiveCount(); active != 0 || err == nil || !strings.Contains(err.Error(), "READONLY") {
		t.Errorf("Eval() = %v, and left %d connections; want READONLY and none", err, active)
	}
}

// A watchedConn calls onSend for each command that it sends.
type watchedConn struct {
	redis.ConnWithTimeout
	onSend func()
}

func (c watchedConn) Send(command string, args ...any) error {
	c.onSend()
	return c.ConnWithTimeout.Send(command, args...)
}

// redlatch cancels a call's context when another copy of the call has been answered.
func TestConnectionOfAnAbandonedCallIsDiscarded(t *testing.T) {
	addr := serverAddrs(t)[0]
	callCtx, abandon := context.WithTimeout(ctx, time.Minute)
	defer abandon()
	pool := &redis.Pool{MaxIdle: 1, Dial: func() (redis.Conn, error) {
		conn, err := redis.Dial("tcp", addr)
		if err != nil {
			return nil, err
		}
		return watchedConn{conn.(redis.ConnWithTimeout), abandon}, nil
	}}
	defer pool.Close()

	if reply, err := redigo.New(pool).Eval(callCtx, "return 7", []string{"k"}, nil); reply != int64(7) {
		t.Errorf("Eval() = %v, %v; want 7", reply, err)
	}
	if idle := pool.IdleCount(); idle != 0 {
		t.Errorf("the pool has %d idle connections, want 0", idle)
	}
}

// A tracedConn stands for a wrapper that has only the methods of redis.Conn.
type tracedConn struct{ redis.Conn }

func TestConnectionsWithoutTimeoutMethodsWork(t *testing.T) {
	addr := serverAddrs(t)[0]
	pool := &redis.Pool{Dial: func() (redis.Conn, error) {
		conn, err := redis.Dial("tcp", addr)
		return tracedConn{conn}, err
	}}
	defer pool.Close()
	s := redigo.New(pool)
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	if reply, err := s.Eval(ctx, "return 7", []string{"k"}, nil); reply != int64(7) {
		t.Errorf("Eval() = %v, %v; want 7", reply, err)
	}
	err := s.Subscribe(ctx, t.Name(), cancel, func(string) {})
	if !errors.Is(ctx.Err(), context.Canceled) {
		t.Errorf("Subscribe() = %v before it was ready", err)
	}
}
