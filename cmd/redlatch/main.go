// Command redlatch runs commands under distributed locks on Redis, and lets operators inspect and revoke locks.
//
//	redlatch run nightly-report -- ./report.sh
//	redlatch show nightly-report
//
// See "redlatch help", or docs/cli.md in the repository.
package main

import (
	"os"

	"github.com/redlatch/redlatch/cmd/redlatch/internal/cli"
	"github.com/redlatch/redlatch/cmd/redlatch/internal/guardian"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == guardian.Arg {
		os.Exit(guardian.Main(os.Args[2:]))
	}
	os.Exit(cli.Main())
}
