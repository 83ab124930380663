package failover

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/conformance/internal/example"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/resp"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
)

// The tests with correct and broken adapters need Redis clients, so they are in tests/servers.

func TestMain(m *testing.M) {
	testenv.ChooseServers()
	m.Run()
}

// mustFail runs the current test again in a child process with env, where it calls test with only the given cases.
// The child must fail with output that matches want, and must not blame the adapter.
func mustFail(t *testing.T, cases, want string, test func(), env ...string) {
	t.Helper()
	const childVariable = "REDLATCH_FAILOVER_CHILD"
	if os.Getenv(childVariable) != "" {
		test()
		t.SkipNow() // ends the child's test, and keeps a failure
	}

	t.Parallel()
	if usesOurServers := len(env) == 0; usesOurServers {
		redistest.StartCluster(t, nil) // skips the test if this machine cannot run the cases
	}
	child := exec.Command(os.Args[0], "-test.timeout=5m", "-test.run=^"+t.Name()+"$/"+cases)
	child.Env = append(append(os.Environ(), childVariable+"=1", "CI="), env...)
	output, err := child.CombinedOutput()
	if err == nil || !regexp.MustCompile("(?s)"+want).Match(output) || strings.Contains(string(output), "rule:") {
		t.Fatalf("the test returned %v; want a failure that matches %q, and no rule. Its output:\n%s", err, want, output)
	}
}

func TestMiniredisGivesNoVerdict(t *testing.T) {
	mustFail(t, "Crash", "no verdict.*REDLATCH_SERVERS=process", func() { Cluster(t, nil) },
		"REDLATCH_SERVERS=miniredis", "REDLATCH_IMAGE=")
}

func TestMissingEngineGivesNoVerdict(t *testing.T) {
	mustFail(t, "Crash", "no verdict.*Start Docker", func() { Sentinel(t, nil) },
		"REDLATCH_SERVERS=containers", "DOCKER_HOST=unix:///no/such/engine", "REDLATCH_IMAGE=127.0.0.1:1/never-pulled")
}

func TestFailedServerGivesNoVerdict(t *testing.T) {
	mustFail(t, "Crash", "no verdict.*PING", func() {
		Cluster(t, func(t *testing.T, seeds []string) core.Scripter {
			resp.Do(t.Context(), seeds[2], "SHUTDOWN", "NOSAVE")
			client := example.NewClient(seeds[0])
			client.Close() // so that the first Lock fails at once
			return example.Scripter{Client: client}
		})
	})
}

func TestFullBacklogGivesNoVerdict(t *testing.T) {
	mustFail(t, "^Hang$", "no verdict.*somaxconn", func() {
		serverConfig.Args = []string{"--tcp-backlog", "128"} // the limit on macOS
		Sentinel(t, func(_ *testing.T, name string, sentinels []string) core.Scripter {
			return sentinelScripter{name, sentinels[0]}
		})
	})
}

// A sentinelScripter looks up the primary for every call.
type sentinelScripter struct{ name, sentinel string }

func (sentinelScripter) EvalSha(context.Context, string, []string, []string) (any, error) {
	return nil, core.ErrNoScript
}

func (s sentinelScripter) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	primary, err := resp.Do(ctx, s.sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", s.name)
	if err != nil {
		return nil, err
	}
	client := example.NewClient(fmt.Sprintf("%s:%s", primary.([]any)...))
	defer client.Close()
	return example.Scripter{Client: client}.Eval(ctx, source, keys, args)
}

// The child checks its servers itself, because redistest's watchdogs would stop them once it has exited.
func TestFailedDialLeavesNoServer(t *testing.T) {
	mustFail(t, "(Crash|Hang)", "dial panicked: no client.*6 of 6 seeds have stopped", func() {
		addrs := make(chan string, 6)
		Cluster(t, func(t *testing.T, seeds []string) core.Scripter {
			for _, addr := range seeds {
				addrs <- addr
			}
			if strings.HasSuffix(t.Name(), "Crash") {
				t.Fatal("no client")
			}
			panic("no client")
		})
		close(addrs)

		stopped := 0
		for addr := range addrs {
			if _, err := net.Dial("tcp", addr); err != nil {
				stopped++
			}
		}
		t.Logf("%d of 6 seeds have stopped", stopped)
	})
}
