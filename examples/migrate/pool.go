package migrate

import (
	"context"
	"crypto/sha1"
	"fmt"
	"slices"

	redsyncredis "github.com/go-redsync/redsync/v4/redis"

	"github.com/redlatch/redlatch/core"
)

// A poolScripter is a redlatch.Scripter on a redsync pool.
type poolScripter struct{ pool redsyncredis.Pool }

// EvalSha always returns ErrNoScript, so that redlatch calls Eval with the script's source. The pool needs the
// source, and tries EVALSHA itself.
func (poolScripter) EvalSha(context.Context, string, []string, []string) (any, error) {
	return nil, core.ErrNoScript
}

func (s poolScripter) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	conn, err := s.pool.Get(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	var keysAndArgs []any
	for _, value := range slices.Concat(keys, args) {
		keysAndArgs = append(keysAndArgs, value)
	}
	digest := fmt.Sprintf("%x", sha1.Sum([]byte(source)))
	return conn.Eval(&redsyncredis.Script{KeyCount: len(keys), Src: source, Hash: digest}, keysAndArgs...)
}
