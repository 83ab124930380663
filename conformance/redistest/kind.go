package redistest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
)

// A Kind says where servers come from. If a kind is unavailable, no other takes its place.
type Kind string

const (
	// Containers run an [Image], which is pulled if it is missing. This is the default.
	Containers Kind = "containers"

	// Debian is like Containers for a Debian machine without a registry. In place of each official image that
	// this package names, it builds one from Debian's packages. It never pulls.
	Debian Kind = "debian"

	// Process runs the installed redis-server or valkey-server as a child process.
	Process Kind = "process"

	// Embedded runs miniredis in this process. It lacks ACLs, replication and some commands.
	Embedded Kind = "miniredis"
)

func defaultKind() Kind { return cmp.Or(Kind(os.Getenv("REDLATCH_SERVERS")), Containers) }

// errUnsupported means that the kind of server cannot form a Cluster or a Sentinel deployment.
// [StartCluster] and [StartSentinel] skip the test in that case.
var errUnsupported = errors.New("not supported by this kind of server")

// A request describes the servers that a caller needs.
type request struct {
	image  Image // may be empty
	linked bool  // the servers connect to each other, as in a Cluster or under Sentinel
}

// A backend provides servers of one kind.
type backend interface {
	// check returns an error if the backend cannot satisfy req.
	check(ctx context.Context, req request) error

	// start starts a server, which need not be ready yet when start returns.
	start(ctx context.Context, spec spec) (instance, error)
}

var backends = map[Kind]backend{
	Containers: containerBackend{},
	Debian:     debianBackend{},
	Process:    processBackend{},
	Embedded:   embeddedBackend{},
}

// check returns an error if servers of this kind cannot satisfy req.
func (k Kind) check(ctx context.Context, req request) error {
	backend, ok := backends[k]
	if !ok {
		return fmt.Errorf("redistest: unknown kind of server %q; want containers, debian, process or miniredis", k)
	}
	if err := backend.check(ctx, req); err != nil {
		return fmt.Errorf("redistest: %s: %w", k, err)
	}
	return nil
}
