package admin_test

import (
	"github.com/redlatch/redlatch"
)

// The examples use this placeholder, because this module has no Redis client. It is in a file of its own,
// so that pkg.go.dev does not offer to run the examples that use it.
var locks *redlatch.Provider
