package example

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redlatch/redlatch/core"
)

// A Scripter runs scripts through a Client.
type Scripter struct{ Client *Client }

// EvalSha implements [core.Scripter].
func (s Scripter) EvalSha(ctx context.Context, sha1 string, keys, args []string) (any, error) {
	reply, err := s.Client.Do(ctx, command("EVALSHA", sha1, keys, args))
	return reply, translate(err)
}

// Eval implements [core.Scripter].
func (s Scripter) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	reply, err := s.Client.Do(ctx, command("EVAL", source, keys, args))
	return reply, translate(err)
}

func command(name, script string, keys, args []string) []string {
	return slices.Concat([]string{name, script, strconv.Itoa(len(keys))}, keys, args)
}

func translate(err error) error {
	reply, isReply := errors.AsType[ReplyError](err) // the client's type for error replies, which it may have wrapped
	switch {
	case isReply && strings.HasPrefix(reply.Error(), "NOSCRIPT "):
		return fmt.Errorf("%w: %w", core.ErrNoScript, err)
	case errors.Is(err, ErrClientClosed):
		return fmt.Errorf("%w: %w", core.ErrClosed, err)
	default:
		return err
	}
}
