package observe_test

import (
	"github.com/redlatch/redlatch"
)

// The examples use this placeholder, because this module has no Redis client. It is in a file of its own,
// so that pkg.go.dev does not offer to run the examples that use it.
var node redlatch.Scripter // as returned by an adapter
