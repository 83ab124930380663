package redlock_test

import (
	"context"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
)

// The examples use these placeholders, because this module has no Redis client. They are in a file of their own,
// so that pkg.go.dev does not offer to run the examples that use them.
var (
	locks               *redlatch.Provider
	node1, node2, node3 core.Scripter // as returned by an adapter

	writeReport, readPrices, updatePrices func(context.Context) error
)
