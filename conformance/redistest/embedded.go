package redistest

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// embeddedBackend runs miniredis in this process.
type embeddedBackend struct{}

func (embeddedBackend) check(_ context.Context, req request) error {
	if req.linked {
		return fmt.Errorf("miniredis has neither Cluster nor Sentinel: %w\n"+
			"Set REDLATCH_SERVERS=containers to use Docker, or REDLATCH_SERVERS=process to use an installed redis-server",
			errUnsupported)
	}
	if req.image != "" {
		return fmt.Errorf("cannot run the image %s", req.image)
	}
	return nil
}

func (embeddedBackend) start(ctx context.Context, spec spec) (instance, error) {
	e := &embedded{spec: spec}
	e.resumed.L = &e.mu
	return e, e.restart(ctx, true)
}

// An embedded is a miniredis server. It simulates faults in a hook that runs before each command.
type embedded struct {
	spec  spec
	redis *miniredis.Miniredis

	mu      sync.Mutex
	state   state
	resumed sync.Cond // signaled when state changes
}

func (e *embedded) setState(s state) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.state = s
	e.resumed.Broadcast()
}

// waitWhilePaused returns the state that follows any pause.
func (e *embedded) waitWhilePaused() state {
	e.mu.Lock()
	defer e.mu.Unlock()
	for e.state == paused {
		e.resumed.Wait()
	}
	return e.state
}

func (e *embedded) addr() string                    { return e.spec.addr() }
func (e *embedded) exitError(context.Context) error { return nil }

func (e *embedded) pause(context.Context) error {
	e.setState(paused)
	return nil
}

func (e *embedded) resume(context.Context) error {
	e.setState(running)
	return nil
}

func (e *embedded) remove() error {
	e.setState(killed)
	e.redis.Close()
	return nil
}

// kill stops the server and waits until its port is closed. A child process that is just starting has a copy of the
// listener, which accepts connections and keeps a restart from binding the port.
func (e *embedded) kill(ctx context.Context) error {
	if err := e.remove(); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return poll(ctx, func() error { return checkRefused(e.addr()) })
}

func (e *embedded) restart(_ context.Context, empty bool) error {
	if empty || !e.spec.AppendOnly {
		e.redis = miniredis.NewMiniRedis()
		e.redis.ClockTTL(true) // expire keys in real time
	}
	e.setState(running)
	if err := e.redis.StartAddr(e.addr()); err != nil {
		return err
	}

	started, runID := time.Now(), rand.Text()
	e.redis.Server().SetPreHook(func(peer *server.Peer, command string, args ...string) (handled bool) {
		if e.waitWhilePaused() == killed {
			return true // drop the command
		}
		// miniredis lacks this section, from which the restart guard reads the uptime.
		if command == "INFO" && len(args) == 1 && strings.EqualFold(args[0], "server") {
			peer.WriteBulk(fmt.Sprintf(infoServer, runID, e.spec.port, int(time.Since(started).Seconds())))
			return true
		}
		return false
	})
	return nil
}

const infoServer = "# Server\r\nredis_version:7.0.0\r\nredis_mode:standalone\r\n" +
	"run_id:%s\r\ntcp_port:%d\r\nuptime_in_seconds:%d\r\n"
