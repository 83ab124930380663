package redistest

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// A process looks for the engine only once, so this test runs TestConformance in a new one.
func TestUnusableEngineFailsTheTest(t *testing.T) {
	t.Parallel()
	for host, advice := range map[string]string{
		"unix:///no/such/engine": "Start Docker",
		"tcp://127.0.0.1:1":      "pass their addresses",
	} {
		test := exec.Command(os.Args[0], "-test.run=^TestConformance$")
		test.Env = append(os.Environ(), "REDLATCH_SERVERS=containers", "CI=", "DOCKER_HOST="+host,
			"REDLATCH_IMAGE=127.0.0.1:1/never-pulled")

		output, err := test.CombinedOutput()
		if err == nil || !strings.Contains(string(output), advice) {
			t.Errorf("with %s, the test returned %v; want a failure with %q. Its output:\n%s", host, err, advice, output)
		}
	}
}

func TestUsersGetContainersByDefault(t *testing.T) {
	t.Setenv("REDLATCH_SERVERS", "")
	if got := defaultKind(); got != Containers {
		t.Errorf("the default kind is %s; want %s", got, Containers)
	}
}

func TestNoKindTakesThePlaceOfAnother(t *testing.T) {
	t.Setenv("REDLATCH_IMAGE", "")
	t.Setenv("REDLATCH_SERVERS", "miniredis")
	if _, err := openCluster(t.Context(), nil); !errors.Is(err, errUnsupported) {
		t.Errorf("openCluster on miniredis = %v; want errUnsupported", err)
	}

	for _, kind := range []Kind{"dokcer", Debian, Process, Embedded} {
		_, err := Open(t.Context(), 1, &Config{Kind: kind, Image: "localhost/redis:1.0"})
		if err == nil || errors.Is(err, errUnsupported) {
			t.Errorf("Open of an unknown image with the kind %s = %v; want a failure", kind, err)
		}
	}
}

// An outcomeRecorder records how a test would have ended.
type outcomeRecorder struct {
	testing.TB
	outcomes []string
}

func (r *outcomeRecorder) Skipf(string, ...any)  { r.outcomes = append(r.outcomes, "skip") }
func (r *outcomeRecorder) Fatalf(string, ...any) { r.outcomes = append(r.outcomes, "fail") }

func TestSkippingFailsInCI(t *testing.T) {
	servers := Start(t, 1, &Config{Kind: Embedded})
	for ci, want := range map[string]string{"": "skip", "true": "fail"} {
		t.Setenv("CI", ci)
		recorder := &outcomeRecorder{TB: t}
		NeedReal(recorder, servers)
		if len(recorder.outcomes) == 0 || recorder.outcomes[0] != want {
			t.Errorf("with CI=%s, the outcome is %v; want %s", ci, recorder.outcomes, want)
		}
	}
}
