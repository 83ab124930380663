package linear_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
	"github.com/redlatch/redlatch/tests/leaks"
)

func TestMain(m *testing.M) {
	testenv.ChooseServers()
	os.Exit(leaks.Check(m.Run()))
}

const (
	minTTL, maxTTL = 10 * time.Millisecond, 40 * time.Millisecond

	numProviders = 4
	runTime      = time.Second
	maxRuns      = 60 // for a test that repeats runs until it has seen what it is looking for
)

func randomTTL() time.Duration { return minTTL + rand.N(maxTTL-minTTL) }

// A lockKind returns a random way of holding a lock.
type lockKind func(p *redlatch.Provider, name string, opts redlatch.LockOptions) redlatch.Locker

func mutex(p *redlatch.Provider, name string, opts redlatch.LockOptions) redlatch.Locker {
	return p.Mutex(name).With(opts)
}

func rwMutex(p *redlatch.Provider, name string, opts redlatch.LockOptions) redlatch.Locker {
	m := p.RWMutex(name).With(opts)
	if rand.N(3) == 0 {
		return m
	}
	return m.RLocker()
}

func semaphore(p *redlatch.Provider, name string, opts redlatch.LockOptions) redlatch.Locker {
	return p.Semaphore(name, 4).With(opts).LockerN(1 + rand.N(3))
}

// useOnce acquires a lock and does a few random things with it. It ignores errors, which the faults and the
// short TTLs make common; only the replies of the server are checked.
func useOnce(ctx context.Context, lock redlatch.Locker) {
	acquire := lock.TryLock
	if rand.N(2) == 0 {
		acquire = redlatch.Within(lock, 2*randomTTL()).Lock
	}
	lease, err := acquire(ctx)
	if err != nil {
		time.Sleep(rand.N(minTTL))
		return
	}

	for range rand.N(4) {
		switch rand.N(5) {
		case 0:
			_ = lease.Confirm(ctx)
		case 1:
			_ = lease.HoldAtLeast(ctx, randomTTL())
		default:
			// If the first request arrives late, it must not undo the second.
			_ = lease.Extend(ctx, minTTL)
			_ = lease.Extend(ctx, 2*randomTTL())
		}
		time.Sleep(rand.N(minTTL))
	}
	if rand.N(3) != 0 { // otherwise the lock expires
		_ = lease.Release(ctx)
	}
}

// run lets several providers use a new lock for runTime, and returns what happened. bug may be nil.
func run(t *testing.T, server core.Scripter, kind lockKind, bug bug) *recorder {
	t.Helper()
	r := newRecorder(t, server, bug)
	name := fmt.Sprint(t.Name(), "/", rand.Uint64())
	ctx, cancel := context.WithTimeout(t.Context(), runTime)
	defer cancel()

	// The long timeout keeps queue entries from expiring.
	opts := &redlatch.Options{Label: "-", Timeout: time.Hour, MaxBusyWait: minTTL}
	var wg sync.WaitGroup
	for range numProviders {
		p, err := redlatch.New(opts, r)
		if err != nil {
			t.Fatal(err)
		}
		wg.Go(func() {
			defer p.Close()
			for ctx.Err() == nil {
				lock := kind(p, name, redlatch.LockOptions{TTL: randomTTL()})
				useOnce(ctx, lock)
			}
		})
	}
	wg.Wait()
	r.stop()
	return r
}

func startServer(t *testing.T, image redistest.Image) core.Scripter {
	t.Helper()
	servers := redistest.Start(t, 1, &redistest.Config{Image: image})
	redistest.NeedReal(t, servers)

	// If the client resent a call, the server would run it without it being recorded.
	client := redis.NewClient(&redis.Options{Addr: servers[0].Addr(), MaxRetries: -1, ReadTimeout: time.Minute})
	t.Cleanup(func() { client.Close() })
	return goredis.New(client)
}

func check(history []porcupine.Operation) (porcupine.CheckResult, porcupine.LinearizationInfo) {
	return porcupine.CheckOperationsVerbose(model, history, time.Minute)
}

// describeFailure lists the calls around the point at which the model could not go on.
func describeFailure(history []porcupine.Operation, info porcupine.LinearizationInfo) string {
	byLength := func(a, b []porcupine.Operation) int { return len(a) - len(b) }
	explained := slices.MaxFunc(append(info.PartialLinearizationsOperations()[0], nil), byLength)
	isExplained := func(op porcupine.Operation) bool { return slices.Contains(explained, op) }
	rest := slices.DeleteFunc(slices.Clone(history), isExplained)
	slices.SortFunc(rest, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })

	var text strings.Builder
	list := func(title string, ops []porcupine.Operation) {
		fmt.Fprintln(&text, title)
		for _, op := range ops {
			fmt.Fprintf(&text, "\t%+v -> %+v\n", op.Input, op.Output)
		}
	}
	list("the last calls that the model explains:", explained[max(0, len(explained)-25):])
	list("the first that it does not:", rest[:min(5, len(rest))])
	return text.String()
}

// mustOccur lists the faults and outcomes without which a test has not shown much.
var mustOccur = []string{
	"lost request", "lost reply", "resent call", "late call", "late duplicate",
	"acquire OK", "acquire REFUSED", "acquire QUEUED", "extend OK", "extend REFUSED",
	"setttl OK", "setttl REFUSED", "release OK", "release REFUSED",
}

func TestScriptsAreLinearizable(t *testing.T) {
	t.Parallel()
	for _, image := range redistest.Images(t) {
		server := startServer(t, image)
		for name, kind := range map[string]lockKind{"mutex": mutex, "rw": rwMutex, "semaphore": semaphore} {
			t.Run(string(image)+"/"+name, func(t *testing.T) {
				t.Parallel()
				const minRuns = 3
				missing := slices.Clone(mustOccur)
				for runs := 0; runs < minRuns || len(missing) > 0; runs++ {
					if runs == maxRuns {
						t.Fatalf("these never occurred: %q", missing)
					}
					r := run(t, server, kind, nil)
					if result, info := check(r.history); result != porcupine.Ok {
						t.Fatalf("the result is %s; %s", result, describeFailure(r.history, info))
					}
					missing = slices.DeleteFunc(missing, func(event string) bool { return r.counts[event] > 0 })
				}
			})
		}
	}
}

// setArg returns a bug that replaces an argument of one script, if the call has that argument.
func setArg(script string, index int, change func(string) string) bug {
	return func(name string, args []string) {
		if name == script && index < len(args) {
			args[index] = change(args[index])
		}
	}
}

func TestModelCatchesBugs(t *testing.T) {
	t.Parallel()
	to := func(value string) func(string) string { return func(string) string { return value } }
	replace := func(from, to string) func(string) string { return strings.NewReplacer(from, to).Replace }

	server := startServer(t, "")
	for _, tt := range []struct {
		name string
		kind lockKind
		bug  bug
	}{
		{"waiter jumps the queue", mutex, setArg("acquire", ticketArg, to("-1"))},
		{"writer joins readers", rwMutex, setArg("acquire", modeArg, to("read"))},
		{"one permit too many", semaphore, setArg("acquire", modeArg, replace("/4", "/5"))},
		{"weight is ignored", semaphore, setArg("acquire", modeArg, to("1/4"))},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			for range maxRuns {
				if result, _ := check(run(t, server, tt.kind, tt.bug).history); result == porcupine.Illegal {
					return
				}
			}
			t.Error("the model accepted every history")
		})
	}
}

// Bugs in timing show up in a run only if the machine is fast enough, so the model's rules for time are tested
// on fixed histories. Each ends with a second client's TryLock, for which exactly one reply is correct.
func TestModelKnowsWhenHoldersExpire(t *testing.T) {
	t.Parallel()
	const short, long, pause = 10 * time.Millisecond, time.Second, 100 * time.Millisecond
	acquire := func(ttl time.Duration) request { return request{Script: "acquire", Mode: "write", TTL: ttl} }
	setTTL := func(ttl time.Duration, version int64) request {
		return request{Script: "setttl", TTL: ttl, Version: version, MayShorten: true}
	}

	for _, tt := range []struct {
		name     string
		requests []request // of the first client, which all succeed
		want     int64
	}{
		{"before the TTL ends", []request{acquire(long)}, refused},
		{"after the TTL has ended", []request{acquire(short)}, ok},
		{"after an extension", []request{acquire(short), {Script: "extend", TTL: long}}, refused},
		{"after a repeated request to shorten", []request{acquire(short), setTTL(long, 1), setTTL(short, 1)}, refused},
		{"during a minimum hold time", []request{acquire(short), {Script: "release", TTL: long}}, refused},
		{"after a release", []request{acquire(long), {Script: "release"}}, ok},
	} {
		for _, status := range []int64{refused, ok} {
			var history []porcupine.Operation
			for i, req := range tt.requests {
				req.Start, req.End = time.Duration(2*i), time.Duration(2*i+1)
				history = append(history, operation(req, reply{Status: ok}))
			}
			second := acquire(long)
			second.ID, second.Start, second.End = "second", pause, pause+1
			history = append(history, operation(second, reply{Status: status}))

			if got := porcupine.CheckOperations(model, history); got != (status == tt.want) {
				t.Errorf("%s: the model accepts %s: %t", tt.name, statusNames[status], got)
			}
		}
	}
}
