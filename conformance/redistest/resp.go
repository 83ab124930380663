package redistest

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redlatch/redlatch/internal/resp"
)

// A serverError is a server's error reply, its code first.
type serverError = resp.Error

// How long an answer may take: long enough for a machine that stands still for some
// seconds, or, where the server may hang and is asked again anyway, retried.
const (
	answered = 10 * time.Second
	retried  = 2 * time.Second
)

// call sends one command on a connection of its own and returns the reply: a
// string, an int64, a []any, or nil. It gives up when ctx ends, or after 10 s.
func call(ctx context.Context, addr string, args ...string) (any, error) {
	return callWithin(ctx, answered, addr, args...)
}

// callWithin is call with another limit.
func callWithin(ctx context.Context, limit time.Duration, addr string, args ...string) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	reply, err := resp.Do(ctx, addr, args...)
	if err != nil {
		return nil, fmt.Errorf("%s: %s: %w", addr, args[0], err)
	}
	return reply, nil
}

// info returns one section of INFO as a map.
func info(ctx context.Context, limit time.Duration, addr, section string) (map[string]string, error) {
	reply, err := callWithin(ctx, limit, addr, "INFO", section)
	if err != nil {
		return nil, err
	}
	return parseInfo(reply), nil
}

// parseInfo reads the lines name:value of a reply.
func parseInfo(reply any) map[string]string {
	text, _ := reply.(string)
	fields := make(map[string]string)
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields
}

// version returns what the server at addr calls itself: "redis 7.0.15".
func version(ctx context.Context, addr string) (string, error) {
	fields, err := info(ctx, answered, addr, "server")
	if err != nil {
		return "", err
	}
	if v := fields["valkey_version"]; v != "" {
		return "valkey " + v, nil
	}
	return "redis " + fields["redis_version"], nil
}

// until calls try, every 10 ms at first and then every 50 ms, until it returns
// nil or ctx ends; then it returns try's last error.
func until(ctx context.Context, try func() error) error {
	for wait := 10 * time.Millisecond; ; wait = 50 * time.Millisecond {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case <-time.After(wait):
		}
	}
}
