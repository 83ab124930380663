package cli

import (
	"os"
	"time"

	"github.com/spf13/pflag"

	"github.com/redlatch/redlatch"
)

// sharedSettings returns the flags for the options that all clients of the nodes must share. The file of nodes can set
// these, and no others.
func sharedSettings(opts *redlatch.Options) *pflag.FlagSet {
	flags := pflag.NewFlagSet("shared settings", pflag.ContinueOnError)
	flags.StringVar(&opts.KeyPrefix, "prefix", "", "prefix of the locks' keys; must match the programs' KeyPrefix")
	flags.Var(newDuration(&opts.RestartGuard, 0), "restart-guard", "how long a restarted node grants no locks")
	flags.Var(newDuration(&opts.TokenRetention, 5*time.Second), "token-retention",
		"how long an idle lock's fencing token is kept")
	flags.IntVar(&opts.MinReplicas, "min-replicas", 0, "how many replicas must acknowledge a lock")
	return flags
}

// settingNames lists the names of the shared settings, in alphabetical order.
func settingNames() (names []string) {
	sharedSettings(&redlatch.Options{}).VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	return names
}

// applyFileSettings takes from the file of nodes each setting that has neither a flag nor a variable.
func (a *app) applyFileSettings(file *nodesFile) {
	file.settings.Visit(func(setting *pflag.Flag) {
		flag := a.settings.Lookup(setting.Name)
		if flag.Changed || os.Getenv(variableFor(flag.Name)) != "" {
			return
		}

		_ = flag.Value.Set(setting.Value.String()) // a flag of the same type has accepted it
		if flag.Name == "prefix" {
			a.isPrefixFromFile = true
		}
	})
}
