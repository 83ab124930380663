package core_test

import (
	"context"

	"github.com/redlatch/redlatch"
)

// The examples use these placeholders, because this module has no Redis client. They are in a file of their own,
// so that pkg.go.dev does not offer to run the examples that use them.
var (
	locks *redlatch.Provider

	writeReport func(context.Context) error
)
