package redistest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
)

// A Kind says where servers come from.
type Kind string

// The kinds, in order of preference.
const (
	Given      Kind = "addrs"      // already running, and listed in REDLATCH_ADDRS
	Containers Kind = "containers" // in a container engine
	Process    Kind = "process"    // child processes
	Embedded   Kind = "embedded"   // miniredis, in this process
)

// ErrUnsupported means that the available kind of server cannot do what was requested, such as
// forming a cluster of miniredis servers. [Start] skips the test in that case.
var ErrUnsupported = errors.New("not supported by this kind of server")

// A request describes the servers that a caller needs.
type request struct {
	count  int
	image  Image // from Config.Image; may be empty
	linked bool  // the servers connect to each other, as in a Cluster or under Sentinel
}

// A backend provides servers of one kind.
type backend interface {
	// check returns an error if the backend cannot satisfy req. The error wraps ErrUnsupported if
	// the backend works but could only satisfy a different request.
	check(ctx context.Context, req request) error

	// start starts a server, which need not be ready yet when start returns.
	start(ctx context.Context, spec spec) (instance, error)
}

var backends = map[Kind]backend{
	Given:      givenBackend{},
	Containers: containerBackend{},
	Process:    processBackend{},
	Embedded:   embeddedBackend{},
}

// chooseKind returns the kind that will satisfy req: the one that the caller or the environment
// names, or else the first that is available.
func chooseKind(ctx context.Context, configured Kind, req request) (Kind, error) {
	named := cmp.Or(configured, Kind(os.Getenv("REDLATCH_REQUIRED")), Kind(os.Getenv("REDLATCH_SERVERS")))
	if named != "" {
		backend, ok := backends[named]
		if !ok {
			return "", fmt.Errorf("redistest: unknown kind %q; want addrs, containers, process or embedded", named)
		}
		if err := backend.check(ctx, req); err != nil {
			return "", fmt.Errorf("redistest: %s: %w", named, err)
		}
		return named, nil
	}

	var errs []error
	for _, kind := range candidateKinds() {
		err := backends[kind].check(ctx, req)
		if err == nil {
			return kind, nil
		}
		if kind == Given && !errors.Is(err, ErrUnsupported) {
			// Falling back would hide a mistake in REDLATCH_ADDRS.
			return "", fmt.Errorf("redistest: %w", err)
		}
		errs = append(errs, fmt.Errorf("%s: %w", kind, err))
	}
	return "", fmt.Errorf("redistest: no servers are available:\n%w", errors.Join(errs...))
}

func candidateKinds() []Kind {
	var kinds []Kind
	if len(givenAddrs()) > 0 {
		kinds = append(kinds, Given)
	}
	kinds = append(kinds, Containers, Process)

	// miniredis must not silently stand in for a real server in CI, or for a particular version.
	if os.Getenv("CI") == "" && defaultImage() == "" {
		kinds = append(kinds, Embedded)
	}
	return kinds
}
