package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/proxy"
	"github.com/redlatch/redlatch/internal/testkit/resp"
)

// A fault is something that happens to the holder or to its server. docs/benchmarks.md describes each.
type fault string

const (
	killed           fault = "Holder killed"
	partitioned      fault = "Holder partitioned"
	paused           fault = "Holder paused"
	keyLost          fault = "Key deleted"
	restartedEmpty   fault = "Server restarts empty"
	movedWithLock    fault = "Address moves, lock replicated"
	movedWithoutLock fault = "Address moves, lock lost"
)

var allFaults = []fault{killed, partitioned, paused, keyLost, restartedEmpty, movedWithLock, movedWithoutLock}

// deploy starts the servers and the proxy that the fault needs, and returns the workers' addresses.
func (t *trial) deploy(ctx context.Context, shared *redistest.Server) (holder, successor string, err error) {
	config := &redistest.Config{Kind: redistest.Process}
	t.server = shared

	switch t.fault {
	case partitioned:
		if t.link, err = proxy.Start(t.server.Addr()); err != nil {
			return "", "", err
		}
		return t.link.Addr(), t.server.Addr(), nil

	case restartedEmpty:
		if t.own, err = redistest.Open(ctx, 1, config); err != nil {
			return "", "", err
		}
		t.server = t.own.Servers()[0]

	case movedWithLock, movedWithoutLock:
		if t.own, err = redistest.Open(ctx, 2, config); err != nil {
			return "", "", err
		}
		t.server, t.standby = t.own.Servers()[0], t.own.Servers()[1]
		if t.link, err = proxy.Start(t.server.Addr()); err != nil {
			return "", "", err
		}

		// Otherwise the standby stays empty, like a replica that lost its link before the lock was acquired.
		if t.fault == movedWithLock {
			err = errors.Join(
				expect(ctx, t.server.Addr(), "OK", "CONFIG", "SET", "repl-diskless-sync-delay", "0"),
				replicate(ctx, t.standby, t.server))
		}
		return t.link.Addr(), t.link.Addr(), err
	}
	return t.server.Addr(), t.server.Addr(), nil
}

// key returns the key that makes the holder the holder.
func (t *trial) key() string {
	if t.contender == rueidislockName {
		return "rueidislock:0:" + t.name
	}
	return t.name
}

// checkBeforeFault checks that the lock is on the servers that should have it, and on no other.
func (t *trial) checkBeforeFault(ctx context.Context) error {
	switch t.fault {
	case movedWithLock: // the replica may still be synchronizing
		for expect(ctx, t.standby.Addr(), "1", "EXISTS", t.key()) != nil {
			if ctx.Err() != nil {
				return errors.New("the lock never reached the replica")
			}
			time.Sleep(retryDelay)
		}
	case movedWithoutLock:
		if err := expect(ctx, t.standby.Addr(), "0", "EXISTS", t.key()); err != nil {
			return err
		}
	}
	return expect(ctx, t.server.Addr(), "1", "EXISTS", t.key())
}

// inject causes the fault, and checks that it has happened. The effect of a signal shows only in the
// holder's writes, so run checks that.
func (t *trial) inject(ctx context.Context) error {
	switch t.fault {
	case killed:
		return t.holder.cmd.Process.Kill()
	case paused:
		return t.holder.cmd.Process.Signal(syscall.SIGSTOP)
	case partitioned:
		// If a request is in flight just now, its reply may be the only traffic that is left to stall.
		before := t.link.Stats()
		t.link.Stall(proxy.Both)
		return t.link.Await(ctx, func(s proxy.Stats) bool { return s.Requests+s.Replies > before.Requests+before.Replies })
	case keyLost:
		return expect(ctx, t.server.Addr(), "1", "DEL", t.key())
	case restartedEmpty:
		return t.restartEmpty(ctx)
	default:
		return t.moveAddress(ctx)
	}
}

// restartEmpty uses a key of its own to check that the data is gone, since the successor may recreate
// the lock's at once.
func (t *trial) restartEmpty(ctx context.Context) error {
	return errors.Join(
		expect(ctx, t.server.Addr(), "OK", "SET", "canary", "1"),
		t.server.RestartEmpty(ctx),
		expect(ctx, t.server.Addr(), "0", "EXISTS", "canary"))
}

// moveAddress fails over as a managed service does. New connections lead to the new primary, while
// open ones stay with the old primary, which is now a replica.
func (t *trial) moveAddress(ctx context.Context) error {
	if err := expect(ctx, t.standby.Addr(), "OK", "REPLICAOF", "NO", "ONE"); err != nil {
		return err
	}
	t.link.Redirect(t.standby.Addr())
	if err := replicate(ctx, t.server, t.standby); err != nil {
		return err
	}

	if _, err := resp.Do(ctx, t.server.Addr(), "SET", "canary", "1"); !strings.Contains(fmt.Sprint(err), "READONLY") {
		return fmt.Errorf("a write to the old primary returned %s; want READONLY", fmt.Sprint(err))
	}
	return errors.Join(
		expect(ctx, t.link.Addr(), "OK", "SET", "canary", "1"),
		expect(ctx, t.standby.Addr(), "1", "EXISTS", "canary"))
}

func replicate(ctx context.Context, replica, primary *redistest.Server) error {
	host, port, err := net.SplitHostPort(primary.Addr())
	if err != nil {
		return err
	}
	return expect(ctx, replica.Addr(), "OK", "REPLICAOF", host, port)
}

// expect sends a command on a new connection, and returns an error unless the reply prints as want.
func expect(ctx context.Context, addr, want string, command ...string) error {
	reply, err := resp.Do(ctx, addr, command...)
	if err != nil {
		return fmt.Errorf("%v on %s: %w", command, addr, err)
	}
	if fmt.Sprint(reply) != want {
		return fmt.Errorf("%v on %s returned %v; want %s", command, addr, reply, want)
	}
	return nil
}
