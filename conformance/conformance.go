package conformance

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
)

// Options describes an adapter to the suite. A nil *Options and the zero value of each field select the
// defaults, which suit a client that connects to the one address that it is given.
type Options struct {
	// Discovers is for a client that finds its servers by itself, and says how: "a cluster client follows the
	// slot map". Only the first address is then used, as a seed. The cases that need a proxy are skipped,
	// because the client would bypass it.
	Discovers string

	// MaxOverrun is how long a call to a hung server may outlive its context. It must exceed the client's own
	// timeouts. The default is 15 s.
	MaxOverrun time.Duration

	// Waive skips cases that the adapter cannot pass. It maps their names, such as "Scripter/ClosedClient", to
	// the reason. An unknown name or an empty reason fails the test.
	Waive map[string]string
}

// A testCase checks one rule.
type testCase struct {
	name string
	run  func(*env)
	rule string // printed if the case fails
}

var allCases = slices.Concat(scripterCases, optionalCases, subscriberCases, lockCases, faultCases)

const (
	// caseTimeout bounds all the waiting in one case. Only a failing case comes near it.
	caseTimeout = 30 * time.Second

	// maxConcurrentCases is independent of the number of processors, because cases mostly wait.
	maxConcurrentCases = 8
)

// Run tests the adapter that dial returns, and returns when all cases have finished.
//
// addrs are the host:port addresses of independent servers. One is enough, and three also test quorums.
//
// dial must return a Scripter with a new client for addr, which is often a proxy, and must close that client
// in t.Cleanup. It is called concurrently, and several times for each case.
func Run(t *testing.T, addrs []string, dial func(t *testing.T, addr string) core.Scripter, opts *Options) {
	t.Helper()
	s := suite{addrs: addrs, dial: dial, timeout: caseTimeout}
	if opts != nil {
		s.opts = *opts
	}
	s.opts.MaxOverrun = cmp.Or(s.opts.MaxOverrun, 15*time.Second)
	s.validate(t)
	if s.opts.Discovers != "" {
		s.addrs = addrs[:1]
	}

	// Cases that wait for a client's timeouts come last in the tables, and should start first.
	cases := slices.Clone(allCases)
	slices.Reverse(cases)
	forEachConcurrently(cases, func(c testCase) {
		t.Run(c.name, func(t *testing.T) {
			if reason, waived := s.opts.Waive[c.name]; waived {
				t.Skipf("waived: %s", reason)
			}
			s.run(t, t, c)
		})
	})
}

// A suite is the arguments of one call of Run.
type suite struct {
	addrs   []string
	dial    func(t *testing.T, addr string) core.Scripter
	opts    Options
	timeout time.Duration // for each case
}

func (s suite) validate(t testing.TB) {
	t.Helper()
	if len(s.addrs) == 0 {
		t.Fatal("conformance: there are no addresses")
	}
	for name, reason := range s.opts.Waive {
		if !slices.ContainsFunc(allCases, func(c testCase) bool { return c.name == name }) {
			t.Fatalf("conformance: Options.Waive names %q, which is not a case", name)
		}
		if reason == "" {
			t.Fatalf("conformance: Options.Waive gives no reason for %q", name)
		}
	}
}

func forEachConcurrently[T any](items []T, f func(T)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentCases)
	for _, item := range items {
		slots <- struct{}{}
		wg.Add(1)
		go func() {
			defer wg.Done()
			defer func() { <-slots }()
			f(item)
		}()
	}
	wg.Wait()
}

// Addrs returns the comma-separated addresses in the environment variable REDLATCH_ADDRS, which the command
// redistest sets. If there are none, it skips the test, or fails it if REDLATCH_REQUIRED is set.
func Addrs(t *testing.T) []string {
	t.Helper()
	addrs := strings.Fields(strings.ReplaceAll(os.Getenv("REDLATCH_ADDRS"), ",", " "))
	if len(addrs) > 0 {
		return addrs
	}

	const problem = "this test needs Redis servers: set REDLATCH_ADDRS to host:port,host:port,..."
	if os.Getenv("REDLATCH_REQUIRED") != "" {
		t.Fatal(problem)
	}
	t.Skip(problem)
	return nil
}
