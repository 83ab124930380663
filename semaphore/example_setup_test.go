package semaphore_test

import (
	"context"

	"github.com/redlatch/redlatch"
)

// The examples use these placeholders, because this module has no Redis client. They are in a file of their own,
// so that pkg.go.dev does not offer to run the examples that use them.
var (
	locks *redlatch.Provider

	printOn     func(ctx context.Context, printer int) error
	encodeVideo func(context.Context) error
)
