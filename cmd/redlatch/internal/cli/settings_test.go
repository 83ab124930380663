package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

// settingsOf returns the prefix, the restart guard, the number of replicas and the token retention that a command gets
// from a file of nodes, its flags, and variables of the form NAME=value.
func settingsOf(t *testing.T, file, flags, variables string) string {
	t.Helper()
	for _, name := range append(settingNames(), "nodes") {
		t.Setenv(variableFor(name), "")
	}
	t.Setenv(nodesFileVariable, writeNodesFile(t, file))
	for entry := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}

	a := newApp()
	cmd := a.rootCommand()
	want.NoError(t, cmd.ParseFlags(strings.Fields(flags)))
	want.NoError(t, applyEnvironment(cmd.Flags()))
	_, err := a.loadNodes(t.Context())
	want.NoError(t, err)

	opts := a.options
	return fmt.Sprintf("%q %v %d %v", opts.KeyPrefix, opts.RestartGuard, opts.MinReplicas, opts.TokenRetention)
}

func TestFlagWinsOverVariableAndThatOverTheFile(t *testing.T) {
	const file = "a:1\nprefix=file:\nrestart-guard=1m\nmin-replicas=2\ntoken-retention=90\n"
	for _, tt := range []struct{ flags, variables, settings string }{
		{"", "", `"file:" 1m0s 2 1m30s`},
		{"", "REDLATCH_PREFIX=variable: REDLATCH_MIN_REPLICAS=0", `"variable:" 1m0s 0 1m30s`},
		{"--prefix=flag:", "REDLATCH_PREFIX=variable:", `"flag:" 1m0s 2 1m30s`},
		{"--prefix= --restart-guard=0", "", `"" 0s 2 1m30s`},

		// The file's settings apply only when its nodes do.
		{"--node=a:1", "", `"" 0s 0 5s`},
		{"", "REDLATCH_NODES=a:1", `"" 0s 0 5s`},
	} {
		want.Equal(t, tt.variables+" "+tt.flags, settingsOf(t, file, tt.flags, tt.variables), tt.settings)
	}
}

func TestUntidySettingsReadLikeCleanOnes(t *testing.T) {
	for _, file := range []string{
		"\ufeffprefix=env=é:\r\nmin-replicas=1\r\na:1",
		"a:1\n  prefix = env=é:\t\n\nmin-replicas\t=\t1\n",
		"a:1\nprefix= env=é: # it's \"ours\"\nmin-replicas =1\t#=2\n#restart-guard=1m",
	} {
		want.Equal(t, file, settingsOf(t, file, "", ""), `"env=é:" 0s 1 5s`)
	}
}
