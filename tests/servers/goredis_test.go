package servers_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/conformance/redistest"
)

// A hook calls a function for each command that go-redis is about to send. Either function may be nil.
type hook struct {
	single, pipelined func(context.Context, redis.Cmder)
}

func (hook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h hook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if h.single != nil {
			h.single(ctx, cmd)
		}
		return next(ctx, cmd)
	}
}

func (h hook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			if h.pipelined != nil {
				h.pipelined(ctx, cmd)
			}
		}
		return next(ctx, cmds)
	}
}

func connectWithHook(t *testing.T, s *server, h hook) *redlatch.Provider {
	c := redis.NewClient(&redis.Options{Addr: s.Addr()})
	t.Cleanup(func() { c.Close() })
	c.AddHook(h)
	return newProvider(t, frequentExtensions(), goredis.New(c))
}

// lockConcurrently acquires n mutexes at once, so that the calls are batched.
func lockConcurrently(ctx context.Context, t *testing.T, p *redlatch.Provider, n int) []*redlatch.Lease {
	t.Helper()
	leases := make([]*redlatch.Lease, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			var err error
			if leases[i], err = p.Mutex(fmt.Sprint(t.Name(), "/", i)).Lock(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return leases
}

// addKeyPrefix returns a hook function that rewrites the keys of the given commands.
func addKeyPrefix(commands ...string) func(context.Context, redis.Cmder) {
	return func(_ context.Context, cmd redis.Cmder) {
		if !slices.Contains(commands, cmd.Name()) {
			return
		}
		keys := cmd.Args()[1:2]
		if strings.HasPrefix(cmd.Name(), "eval") {
			numKeys, _ := strconv.Atoi(fmt.Sprint(cmd.Args()[2]))
			keys = cmd.Args()[3 : 3+numKeys]
		}
		for i, key := range keys {
			keys[i] = fmt.Sprint("tenant:", key)
		}
	}
}

// go-redis has no option for a key prefix, so applications add one in a hook, and such hooks are often
// incomplete. Whatever a hook does, it must do it to every call of a lock.
// Checks docs/guarantees.md#locks-keep-to-their-own-keys.
func TestKeyPrefixingHookCannotSplitLock(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	plain := addKeyPrefix("set", "get", "del", "pexpire")
	all := addKeyPrefix("set", "get", "del", "pexpire", "eval", "evalsha")

	for _, tt := range []struct {
		name       string
		hook       hook
		wantPrefix string
	}{
		{"all commands", hook{single: all, pipelined: all}, "tenant:"},
		{"not scripts", hook{single: plain, pipelined: plain}, ""},
		{"not pipelines", hook{single: all}, ""},
		{"only pipelines", hook{pipelined: all}, "tenant:"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s.do(t, "SCRIPT", "FLUSH") // so that both EVAL and EVALSHA are used
			busy, idle := connectWithHook(t, s, tt.hook), connectWithHook(t, s, tt.hook)
			leases := lockConcurrently(testContext(t), t, busy, 50)
			awaitExtension(t, leases...)

			for _, lease := range leases {
				if key := tt.wantPrefix + lease.Name(); !s.hasKey(t, key) {
					t.Fatalf("the lock is not stored under %q", key)
				}
				mustBeRefused(t, idle.Mutex(lease.Name()))
				mustRelease(t, lease)
				mustRelease(t, mustLock(t, idle.Mutex(lease.Name())))
			}
		})
	}
}

// A batch serves many callers, so it must not carry the trace or the tenant of any one of them.
func TestHooksSeeNoContextValuesOfCallers(t *testing.T) {
	t.Parallel()
	type tenantKey struct{}
	var commands atomic.Int64
	inspect := func(ctx context.Context, cmd redis.Cmder) {
		commands.Add(1)
		if ctx.Value(tenantKey{}) != nil {
			t.Errorf("%s was sent with a caller's context", cmd.Name())
		}
	}
	p := connectWithHook(t, startServer(t), hook{single: inspect, pipelined: inspect})

	ctx := context.WithValue(testContext(t), tenantKey{}, "tenant")
	leases := lockConcurrently(ctx, t, p, 20)
	awaitExtension(t, leases...)
	for _, lease := range leases {
		if err := lease.Confirm(ctx); err != nil {
			t.Error(err)
		}
		if err := lease.Release(ctx); err != nil {
			t.Error(err)
		}
	}
	if got, want := commands.Load(), int64(4*len(leases)); got < want {
		t.Errorf("the hook saw %d commands, want at least %d", got, want)
	}
}

func TestStallLeavesApplicationsPoolAlone(t *testing.T) {
	t.Parallel()
	const minIdle = 10
	s := startServer(t)
	c := redis.NewClient(&redis.Options{Addr: s.Addr(), PoolSize: 160, MinIdleConns: minIdle})
	t.Cleanup(func() { c.Close() })

	opts := frequentExtensions()
	opts.Timeout = waitLimit // pausing and resuming a container can be slow
	p := newProvider(t, opts, goredis.New(c))
	leader := mustLock(t, p.Mutex("leader"))

	connectionIDs := func() []string {
		return regexp.MustCompile(`(?m)^id=\d+`).FindAllString(s.control.ClientList(t.Context()).Val(), -1)
	}
	eventually(t, "the pool is filled", func() bool { return len(connectionIDs()) > minIdle })
	before := connectionIDs()

	// The stall is long enough for the call to be sent again.
	redistest.Do(t, s.Pause)
	stalled := startWaiter(t, p.Mutex("stalled"))
	time.Sleep(time.Second)
	stalled.mustBeWaiting(t)
	redistest.Do(t, s.Resume)

	mustRelease(t, stalled.mustAcquire(t))
	mustRelease(t, lockConcurrently(testContext(t), t, p, 100)...)
	awaitExtension(t, leader)

	after := connectionIDs()
	for _, id := range before {
		if !slices.Contains(after, id) {
			t.Errorf("the connection with %s was closed", id)
		}
	}
}
