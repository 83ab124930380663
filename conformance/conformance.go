package conformance

import (
	"cmp"
	"fmt"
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
	// because the client would bypass it. They include every fault, so such an adapter needs a second run; see
	// docs/adapters.md#cluster-and-sentinel-clients in the repository.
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

var (
	// dependentCases assume that the adapter passes scripterCases. Otherwise their failures would bury the cause.
	dependentCases = slices.Concat(optionalCases, subscriberCases, lockCases, faultCases)

	allCases = slices.Concat(scripterCases, dependentCases)
)

const (
	// caseTimeout bounds all the waiting in one case. Only a failing case comes near it.
	caseTimeout = 30 * time.Second

	// maxConcurrentCases is independent of the number of processors, because cases mostly wait.
	maxConcurrentCases = 8
)

// Run tests the adapter that dial returns, and returns when all cases have finished. If one of the Scripter cases
// fails, the other groups do not run. At the end, Run prints which cases failed, and which it skipped and why.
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

	results := summary{discovers: s.opts.Discovers != ""}
	runAll := func(cases []testCase) {
		forEachConcurrently(cases, func(c testCase) { s.runSubtest(t, c, &results) })
	}

	runAll(scripterCases)
	if len(results.failed) > 0 {
		results.notRun = len(dependentCases)
	} else {
		// Cases that wait for a client's timeouts come last in the tables, and should start first.
		cases := slices.Clone(dependentCases)
		slices.Reverse(cases)
		runAll(cases)
	}

	if t.Failed() || testing.Verbose() {
		t.Log(&results)
	} else {
		fmt.Printf("%s: %v\n", t.Name(), &results) // go test hides the log of a test that passes
	}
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

// runSubtest runs c as a subtest of t, unless the flags of go test exclude it, and adds its result to results.
func (s suite) runSubtest(t *testing.T, c testCase, results *summary) {
	var subtest *skipRecorder
	t.Run(c.name, func(t *testing.T) {
		subtest = &skipRecorder{TB: t}
		if reason, waived := s.opts.Waive[c.name]; waived {
			subtest.Skipf("waived: %s", reason)
		}
		s.run(t, subtest, c)
	})
	if subtest != nil {
		results.add(c.name, subtest)
	}
}

func forEachConcurrently[T any](items []T, f func(T)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentCases)
	for _, item := range items {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			f(item)
		})
	}
	wg.Wait()
}

// Addrs returns the comma-separated addresses in the environment variable REDLATCH_ADDRS, and fails the test if
// there are none. It is for a module that avoids the many requirements of package redistest, as our own adapters do.
// The command redistest starts servers and sets the variable.
func Addrs(t *testing.T) []string {
	t.Helper()
	addrs := strings.Fields(strings.ReplaceAll(os.Getenv("REDLATCH_ADDRS"), ",", " "))
	if len(addrs) == 0 {
		t.Fatal(`this test needs servers: set REDLATCH_ADDRS to host:port,host:port,..., ` +
			`or run "redistest -n 3 -- go test"`)
	}
	return addrs
}
