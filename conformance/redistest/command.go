package redistest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/resp"
)

const (
	commandTimeout = 10 * time.Second
	probeTimeout   = 2 * time.Second
	pollInterval   = 20 * time.Millisecond
)

// send sends one command to a server that is expected to reply.
func send(ctx context.Context, addr string, command ...string) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	reply, err := resp.Do(ctx, addr, command...)
	if err != nil {
		return nil, fmt.Errorf("sending %s to %s: %w", command[0], addr, err)
	}
	return reply, nil
}

// sendProbe is like send for a server that may be hung. It gives up sooner.
func sendProbe(ctx context.Context, addr string, command ...string) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return send(ctx, addr, command...)
}

func needsPassword(err error) bool {
	reply, ok := errors.AsType[resp.Error](err)
	return ok && strings.HasPrefix(string(reply), "NOAUTH")
}

// parseInfo parses the result of sending INFO or CLUSTER INFO.
func parseInfo(reply any, err error) (map[string]string, error) {
	text, _ := reply.(string)
	fields := make(map[string]string)
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields, err
}

// serverVersion returns a server's name and version, as in "redis 7.0.15".
func serverVersion(ctx context.Context, addr string) (string, error) {
	info, err := parseInfo(send(ctx, addr, "INFO", "server"))
	if _, refused := errors.AsType[resp.Error](err); refused { // it needs a password, for example
		return "unknown version", nil
	}
	if err != nil {
		return "", err
	}
	if version := info["valkey_version"]; version != "" {
		return "valkey " + version, nil
	}
	return "redis " + info["redis_version"], nil
}

// poll calls try until it succeeds or ctx ends.
func poll(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case <-time.After(pollInterval):
		}
	}
}
