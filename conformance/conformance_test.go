package conformance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
)

func TestInvalidArgumentsFailTheTest(t *testing.T) {
	addrs := []string{"127.0.0.1:1"}
	suites := map[string]suite{ // by the text that the failure must contain
		"no addresses": {},
		"not a case":   {addrs: addrs, opts: Options{Waive: map[string]string{"Scripter/Typo": "a reason"}}},
		"no reason":    {addrs: addrs, opts: Options{Waive: map[string]string{"Scripter/NoScript": ""}}},
	}
	for want, s := range suites {
		if output := capture(t, s.validate); !strings.Contains(output, want) {
			t.Errorf("got the output %q, want a failure that contains %q", output, want)
		}
	}
}

// outputOfRun returns the output of a plain go test in which the suite runs with opts and finds no server.
// It uses a child process, which runs the calling test again.
func outputOfRun(t *testing.T, opts *Options) string {
	if os.Getenv("REDLATCH_TEST_CHILD") != "" {
		Run(t, []string{"127.0.0.1:1"}, func(t *testing.T, addr string) core.Scripter { return newAdapter(t, addr) }, opts)
		t.SkipNow()
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "REDLATCH_TEST_CHILD=1")
	output, _ := child.CombinedOutput()
	return string(output)
}

func waive(cases []testCase) *Options {
	opts := &Options{Waive: map[string]string{}}
	for _, c := range cases {
		opts.Waive[c.name] = "a reason"
	}
	return opts
}

func TestPassingRunListsSkippedCases(t *testing.T) {
	opts := waive(allCases)
	delete(opts.Waive, "Faults/HungMinority")

	want := fmt.Sprintf(`: 0 passed, 0 failed, %d skipped
  skipped \(a minority needs at least three servers\): Faults/HungMinority
  skipped \(waived: a reason\): Addresser/NamesTheServer, .*
PASS
`, len(allCases))
	if output := outputOfRun(t, opts); !regexp.MustCompile(want).MatchString(output) {
		t.Errorf("got the output\n%s\nwant a match for\n%s", output, want)
	}
}

func TestRunWithDiscoversSaysThatFaultsWereNotTested(t *testing.T) {
	opts := waive(allCases)
	opts.Discovers = "a cluster client follows the slot map"

	const want = `faults were not tested.*docs/adapters.md#cluster-and-sentinel-clients\nPASS`
	if output := outputOfRun(t, opts); !regexp.MustCompile(want).MatchString(output) {
		t.Errorf("got the output\n%s\nwant a match for\n%s", output, want)
	}
}

func TestRunStopsIfAScripterCaseFails(t *testing.T) {
	opts := waive(scripterCases)
	delete(opts.Waive, "Scripter/ReplyTypes")

	want := fmt.Sprintf(`: 0 passed, 1 failed, %d skipped
\s+skipped \(waived: a reason\): .*
\s+failed: Scripter/ReplyTypes
\s+skipped until the Scripter cases pass: the other \d+ cases
FAIL
`, len(allCases)-1)
	if output := outputOfRun(t, opts); !regexp.MustCompile(want).MatchString(output) {
		t.Errorf("got the output\n%s\nwant a match for\n%s", output, want)
	}
}

// The documentation of core.Scripter says that a panic is treated as the call's error. That is up to core
// rather than the adapter, so it is tested here and is not one of the suite's cases.
func TestAdapterPanicIsReturnedAsError(t *testing.T) {
	a := newAdapter(t, "127.0.0.1:1")
	a.interceptCalls(func(context.Context, core.Call, evalFunc) (any, error) { panic("a bug in the client") })
	locks, err := redlatch.New(nil, a)
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()

	if err := locks.Ping(context.Background()); err == nil || !strings.Contains(err.Error(), "a bug in the client") {
		t.Errorf("Ping() = %v, want the panic's message", err)
	}
}
