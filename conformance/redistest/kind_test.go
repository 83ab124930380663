package redistest

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// setEnv sets the given NAME=value pairs, and clears the other variables that affect the choice of kind.
func setEnv(t *testing.T, pairs ...string) {
	for _, name := range []string{"CI", "REDLATCH_ADDRS", "REDLATCH_IMAGE", "REDLATCH_REQUIRED", "REDLATCH_SERVERS"} {
		t.Setenv(name, "")
	}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
}

func TestGivenServersAreUsedButNotControlled(t *testing.T) {
	servers := Start(t, 2, &Config{Kind: Embedded})
	setEnv(t, "REDLATCH_ADDRS="+strings.Join(Addrs(servers), ", "))

	g, err := Open(t.Context(), 2, nil)
	if err != nil {
		t.Fatal(err)
	}
	if g.Kind() != Given || !slices.Equal(g.Addrs(), Addrs(servers)) {
		t.Errorf("got %v at %v; want the given servers at %v", g, g.Addrs(), Addrs(servers))
	}
	if err := g.Servers()[0].Kill(t.Context()); !errors.Is(err, ErrUnsupported) {
		t.Errorf("Kill = %v; want ErrUnsupported", err)
	}
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
	wantReply(t, servers[0], "PONG", "PING")

	if _, err := Open(t.Context(), 3, nil); err == nil || errors.Is(err, ErrUnsupported) {
		t.Errorf("Open of more servers than were given = %v; want a failure", err)
	}
}

func TestNamedKindHasNoFallback(t *testing.T) {
	setEnv(t, "REDLATCH_SERVERS=embedded")
	if _, err := OpenCluster(t.Context(), nil); !errors.Is(err, ErrUnsupported) {
		t.Errorf("OpenCluster on miniredis = %v; want ErrUnsupported", err)
	}

	setEnv(t, "REDLATCH_SERVERS=dokcer")
	if _, err := Open(t.Context(), 1, nil); err == nil || errors.Is(err, ErrUnsupported) {
		t.Errorf("Open with a misspelled kind = %v; want a failure", err)
	}
}

func TestMiniredisIsNoFallbackInCIOrForAnImage(t *testing.T) {
	for pair, want := range map[string]bool{"CI=": true, "CI=true": false, "REDLATCH_IMAGE=redis-7.0": false} {
		setEnv(t, pair)
		if got := slices.Contains(candidateKinds(), Embedded); got != want {
			t.Errorf("with %s, miniredis is a candidate: %t; want %t", pair, got, want)
		}
	}
}

func TestMissingImageIsNotPulled(t *testing.T) {
	needKind(t, Containers)
	_, err := Open(t.Context(), 1, &Config{Kind: Containers, Image: "redistest-missing:1"})
	if err == nil || !strings.Contains(err.Error(), "no local image") {
		t.Errorf("Open = %v; want an error about the missing image", err)
	}
}

// An outcomeRecorder records how a test would have ended.
type outcomeRecorder struct {
	testing.TB
	outcomes []string
}

func (r *outcomeRecorder) Skipf(string, ...any)  { r.outcomes = append(r.outcomes, "skip") }
func (r *outcomeRecorder) Fatalf(string, ...any) { r.outcomes = append(r.outcomes, "fail") }

func TestSkippingFailsWhenContainersAreRequired(t *testing.T) {
	servers := Start(t, 1, &Config{Kind: Embedded})
	for required, want := range map[string]string{"": "skip", "process": "skip", "containers": "fail"} {
		setEnv(t, "REDLATCH_REQUIRED="+required)
		recorder := &outcomeRecorder{TB: t}
		NeedReal(recorder, servers)
		if len(recorder.outcomes) == 0 || recorder.outcomes[0] != want {
			t.Errorf("with REDLATCH_REQUIRED=%s, the outcome is %v; want %s", required, recorder.outcomes, want)
		}
	}
}
