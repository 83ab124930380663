package redistest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// A Server is a running server into which tests can inject faults.
//
// The fault methods are safe for concurrent use, and return once the fault has taken effect.
type Server struct {
	spec        spec
	version     string
	instance    instance
	releasePort func()

	mu    sync.Mutex // held for the duration of a fault
	state state
}

type state int

const (
	running state = iota
	paused
	killed
)

// An instance is the part of a Server that depends on its kind. Calls to it do not overlap.
type instance interface {
	addr() string

	// exitError returns nil while the server runs, and otherwise describes how it exited.
	exitError(ctx context.Context) error

	pause(ctx context.Context) error
	resume(ctx context.Context) error

	// kill crashes a running or paused server, and keeps its files.
	kill(ctx context.Context) error

	// restart starts a killed server again. If empty is true, its files are deleted first.
	restart(ctx context.Context, empty bool) error

	// remove stops the server in any state, and deletes its files.
	remove() error
}

// startServer starts a server on a free port and waits until it is ready.
func startServer(ctx context.Context, spec spec) (*Server, error) {
	port, releasePort, err := reservePort(spec.cluster)
	if err != nil {
		return nil, err
	}
	spec.port = port

	instance, err := backends[spec.Kind].start(ctx, spec)
	if err != nil {
		releasePort()
		return nil, err
	}
	s := &Server{spec: spec, instance: instance, releasePort: releasePort, version: "miniredis"}

	err = s.waitUntilReady(ctx)
	if err == nil && s.isReal() {
		s.version, err = serverVersion(ctx, s.Addr())
	}
	if err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// Addr returns the server's host and port, which stay the same when it restarts.
func (s *Server) Addr() string { return s.instance.addr() }

// Version returns the server's name and version, such as "redis 7.0.15" or "valkey 8.1.1".
func (s *Server) Version() string { return s.version }

// isReal reports whether the server is Redis or Valkey, as opposed to miniredis, which lacks ACLs,
// replication and some commands.
func (s *Server) isReal() bool { return s.spec.Kind != Embedded }

var errKilled = errors.New("the server has been killed")

// Pause makes the server hang: it accepts connections but does not reply. Pausing a paused server
// does nothing.
func (s *Server) Pause(ctx context.Context) error {
	return s.inject(ctx, "pause", func() error {
		if s.state == killed {
			return errKilled
		}
		return s.transitionLocked(ctx, paused, s.instance.pause)
	})
}

// Resume ends a pause, and the server processes the commands that arrived during it. Resuming a
// running server does nothing.
func (s *Server) Resume(ctx context.Context) error {
	return s.inject(ctx, "resume", func() error {
		if s.state == killed {
			return errKilled
		}
		return s.transitionLocked(ctx, running, s.instance.resume)
	})
}

// Kill crashes the server, so that its connections close and new ones are refused. Killing a killed
// server does nothing.
func (s *Server) Kill(ctx context.Context) error {
	return s.inject(ctx, "kill", func() error { return s.transitionLocked(ctx, killed, s.instance.kill) })
}

// Restart kills the server if necessary, starts it again and waits until it is ready. The server
// keeps its data only if [Config].AppendOnly is set.
func (s *Server) Restart(ctx context.Context) error {
	return s.inject(ctx, "restart", func() error { return s.restartLocked(ctx, false) })
}

// RestartEmpty is like [Server.Restart], but the server always loses its data. A Cluster node also
// forgets its cluster.
func (s *Server) RestartEmpty(ctx context.Context) error {
	return s.inject(ctx, "restart", func() error { return s.restartLocked(ctx, true) })
}

// inject runs fault with s.mu held.
func (s *Server) inject(ctx context.Context, name string, fault func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	err := ctx.Err()
	if err == nil {
		err = fault()
	}
	if err != nil {
		return fmt.Errorf("redistest: %s %s (%s): %w", name, s.Addr(), s.spec.Kind, err)
	}
	return nil
}

// transitionLocked calls action to put the server in the target state, unless it is there already.
func (s *Server) transitionLocked(ctx context.Context, target state, action func(context.Context) error) error {
	if s.state == target {
		return nil
	}
	if err := action(ctx); err != nil {
		return err
	}
	s.state = target
	return nil
}

func (s *Server) restartLocked(ctx context.Context, empty bool) error {
	if err := s.transitionLocked(ctx, killed, s.instance.kill); err != nil {
		return err
	}
	if err := s.instance.restart(ctx, empty); err != nil {
		return err
	}
	s.state = running
	return s.waitUntilReady(ctx)
}

// startTimeout is how long a server, or a set of linked servers, may take to become ready.
const startTimeout = 30 * time.Second

// waitUntilReady waits until the server replies to PING. It gives up at once if the server exits.
func (s *Server) waitUntilReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	var exitErr error
	err := poll(ctx, func() error {
		_, err := sendProbe(ctx, s.Addr(), "PING")
		if err == nil || needsPassword(err) {
			return nil
		}
		if exitErr = s.instance.exitError(ctx); exitErr != nil {
			return nil
		}
		return err
	})
	return errors.Join(err, exitErr)
}

func (s *Server) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.releasePort()

	s.state = killed
	if err := s.instance.remove(); err != nil {
		return fmt.Errorf("redistest: remove %s (%s): %w", s.Addr(), s.spec.Kind, err)
	}
	return nil
}
