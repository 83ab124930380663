package redlatch_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The mode can only be chosen when a process starts.
func TestLocksWorkInStrictFIPSMode(t *testing.T) {
	cmd := exec.Command(os.Args[0], "-test.v", "-test.run=^TestDoHoldsTheLockWhileTheFunctionRuns$")
	cmd.Env = append(os.Environ(), "GODEBUG=fips140=only")
	if output, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(output), "--- PASS") {
		t.Errorf("the test has not passed: %v\n%s", err, output)
	}
}
