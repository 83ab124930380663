package redistest

import (
	"context"
	"fmt"
	"os"
	"strings"
)

// givenBackend provides the servers in REDLATCH_ADDRS, which it does not control.
type givenBackend struct{}

func givenAddrs() []string {
	return strings.Fields(strings.ReplaceAll(os.Getenv("REDLATCH_ADDRS"), ",", " "))
}

func (givenBackend) check(ctx context.Context, req request) error {
	if req.linked {
		return fmt.Errorf("cannot reconfigure the servers in REDLATCH_ADDRS: %w", ErrUnsupported)
	}
	addrs := givenAddrs()
	if len(addrs) < req.count {
		return fmt.Errorf("REDLATCH_ADDRS lists %d servers, but %d are needed", len(addrs), req.count)
	}

	version, err := serverVersion(ctx, addrs[0])
	if err != nil {
		return fmt.Errorf("REDLATCH_ADDRS: %w", err)
	}
	if req.image != "" && !req.image.matches(version) {
		return fmt.Errorf("%s runs %s, not %s: %w", addrs[0], version, req.image, ErrUnsupported)
	}
	return nil
}

func (givenBackend) start(_ context.Context, spec spec) (instance, error) {
	return givenServer(givenAddrs()[spec.index]), nil
}

type givenServer string

func (s givenServer) addr() string                      { return string(s) }
func (givenServer) exitError(context.Context) error     { return nil }
func (givenServer) pause(context.Context) error         { return ErrUnsupported }
func (givenServer) resume(context.Context) error        { return ErrUnsupported }
func (givenServer) kill(context.Context) error          { return ErrUnsupported }
func (givenServer) restart(context.Context, bool) error { return ErrUnsupported }
func (givenServer) remove() error                       { return nil }
