package schedule_test

import (
	"context"

	"github.com/redlatch/redlatch"
)

// The examples use these placeholders, because this module has no Redis client. They are in a file of their own,
// so that pkg.go.dev does not offer to run the examples that use them.
var (
	locks      *redlatch.Provider
	sendDigest func(ctx context.Context) error
	writeBills func(ctx context.Context, token int64) error
)
