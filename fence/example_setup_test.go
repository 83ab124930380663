package fence_test

import (
	"database/sql"

	"github.com/redlatch/redlatch"
)

// The example uses these placeholders, because this module has no Redis client and no database driver. They are in a
// file of their own, so that pkg.go.dev does not offer to run the example.
var (
	locks *redlatch.Provider
	db    *sql.DB
)
