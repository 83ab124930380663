package cli

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A duration is a flag value such as 1m30s, or a number of seconds. It is never negative.
type duration time.Duration

func newDuration(target *time.Duration, defaultValue time.Duration) *duration {
	*target = defaultValue
	return (*duration)(target)
}

func (d *duration) Set(text string) error {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "s"
	}
	value, err := time.ParseDuration(text)
	if err != nil || value < 0 {
		return errors.New("expected a duration such as 500ms, 30s or 5m")
	}
	*d = duration(value)
	return nil
}

func (d *duration) String() string {
	if *d == 0 {
		return "0" // the help omits this default, but would show "0s"
	}
	return time.Duration(*d).String()
}

func (*duration) Type() string { return "duration" }

const environmentAnnotation = "environment"

// variableFor returns the name of a flag's variable, such as REDLATCH_RESTART_GUARD.
func variableFor(flagName string) string {
	return "REDLATCH_" + strings.ToUpper(strings.ReplaceAll(flagName, "-", "_"))
}

// allowEnvironment lets variables provide the defaults of the named flags.
func allowEnvironment(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		variable := variableFor(name)
		flag := flags.Lookup(name)
		flag.Usage += " [$" + variable + "]"
		flag.Annotations = map[string][]string{environmentAnnotation: {variable}}
	}
}

// applyEnvironment sets the flags that are missing from the command line from their variables.
func applyEnvironment(flags *pflag.FlagSet) (err error) {
	flags.VisitAll(func(flag *pflag.Flag) {
		for _, variable := range flag.Annotations[environmentAnnotation] {
			value := os.Getenv(variable)
			if value == "" || flag.Changed {
				continue
			}
			if setErr := flag.Value.Set(value); setErr != nil {
				err = fmt.Errorf("invalid value %q for %s: %w", value, variable, setErr)
			}
		}
	})
	return err
}

// checkExpiry rejects --expiry 0, which the library would take for its default.
func (a *app) checkExpiry(flags *pflag.FlagSet) error {
	if flags.Changed("expiry") && a.options.Expiry == 0 {
		return errors.New("--expiry must not be 0")
	}
	return nil
}

// oneLockName checks the arguments of a command that takes the name of a lock.
func oneLockName(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%s takes one argument, the name of a lock, but got %d", cmd.Name(), len(args))
	}
	return checkLockName(args[0])
}

// checkLockName rejects the empty name. The library allows it, but in a script it means an unset variable.
func checkLockName(name string) error {
	if name == "" {
		return errors.New("the name of the lock is empty")
	}
	return nil
}
