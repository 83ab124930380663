package sim_test

// These tests check that the simulated faults do what they claim. Otherwise the simulation could pass without having
// tested anything.

import (
	"context"
	"crypto/sha1"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/tests/sim"
)

const increment = `return redis.call('INCR', KEYS[1])`

// A fixture is one node and one client.
type fixture struct {
	*testing.T
	cluster *sim.Cluster
	node    *sim.Node
	client  *sim.Client
	link    *sim.Link
	stats   *sim.Stats
}

func withFixture(t *testing.T, name string, test func(f *fixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			stats := &sim.Stats{}
			c := sim.New(sim.Config{Nodes: 1, Clients: 1}, stats)
			c.Clients[0].ReadTimeout = 2 * second
			defer time.Sleep(time.Minute) // for the calls that are in flight
			test(&fixture{t, c, c.Nodes[0], c.Clients[0], c.Clients[0].Link(0), stats})
		})
	})
}

func (f *fixture) eval(source string, keys ...string) error {
	_, err := f.link.Eval(f.Context(), source, keys, nil)
	return err
}

// wantCounter checks how often the script increment has run.
func (f *fixture) wantCounter(want int) {
	f.Helper()
	if got, _ := f.node.Command("INCRBY", "n", "0"); got != want {
		f.Errorf("the script ran %v times, want %d", got, want)
	}
}

// wantError checks that err starts with prefix, or is nil if prefix is empty.
func (f *fixture) wantError(err error, prefix string) {
	f.Helper()
	if (err == nil) != (prefix == "") || (err != nil && !strings.HasPrefix(err.Error(), prefix)) {
		f.Errorf("got the error %v, want %q", err, prefix)
	}
}

func TestFaultsOfCalls(t *testing.T) {
	const timeout, reset = "read tcp: i/o timeout", "read tcp: connection reset"
	network := func(faults sim.Faults) func(*fixture) {
		faults.MaxDelay = second
		return func(f *fixture) { f.cluster.SetFaults(&faults) }
	}

	tests := []struct {
		fault  sim.Fault
		inject func(*fixture)
		err    string
		runs   int // of the script, once all faults have ended
	}{
		{sim.RequestLost, network(sim.Faults{RequestLost: 1}), timeout, 0},
		{sim.ReplyLost, network(sim.Faults{ReplyLost: 1}), timeout, 1},
		{sim.ResetBefore, network(sim.Faults{ResetBefore: 1}), reset, 0},
		{sim.ResetAfter, network(sim.Faults{ResetAfter: 1}), reset, 1},
		{sim.Delayed, network(sim.Faults{Delayed: 1}), "", 1},
		{sim.Resent, network(sim.Faults{Resent: 1}), "", 2},
		{sim.LateOriginal, network(sim.Faults{LateOriginal: 1}), "", 2},
		{sim.LinkCut, func(f *fixture) { f.link.Cut(true) }, timeout, 0},
		{sim.ConnectionClosed, func(f *fixture) { f.link.CloseIdleConnections(1) }, io.EOF.Error(), 0},
		{sim.NodePaused, func(f *fixture) { f.node.Pause() }, timeout, 1},
		{sim.NodeCrashed, func(f *fixture) { f.node.Crash(sim.KeepAll) }, "dial tcp", 0},
		{sim.ClientKilled, func(f *fixture) { f.client.Kill() }, timeout, 0},
	}
	for _, test := range tests {
		withFixture(t, string(test.fault), func(f *fixture) {
			test.inject(f)
			f.wantError(f.eval(increment, "n"), test.err)
			f.cluster.Heal()
			time.Sleep(10 * second)
			f.wantCounter(test.runs)
			if got := f.stats.AllFaults(); len(got) != 1 || got[test.fault] != 1 {
				f.Errorf("counted the faults %v, want only this one", got)
			}
		})
	}
}

func TestRejections(t *testing.T) {
	const (
		reads          = `return redis.call('EXISTS', KEYS[1])`
		frees          = `return redis.call('DEL', KEYS[1])`
		allocates      = `return redis.call('SET', KEYS[1], '')`
		freesAllocates = `redis.call('DEL', KEYS[1]) return redis.call('SET', KEYS[1], '')`
	)
	scripts := []string{reads, frees, allocates, freesAllocates}

	tests := []struct {
		state    sim.Fault
		code     string
		rejected []string
	}{
		{sim.OutOfMemory, "OOM", []string{allocates}},
		{sim.DiskFailed, "MISCONF", scripts[1:]},
		{sim.NodeDemoted, "READONLY", scripts[1:]},
		{sim.ServerBusy, "BUSY", scripts},
		{sim.Unauthorized, "WRONGPASS", scripts},
	}
	for _, test := range tests {
		withFixture(t, string(test.state), func(f *fixture) {
			f.node.StartRejecting(test.state)
			for _, script := range scripts {
				if slices.Contains(test.rejected, script) {
					f.wantError(f.eval(script, "k"), test.code)
				} else {
					f.wantError(f.eval(script, "k"), "")
				}
			}
			f.node.StopRejecting(test.state)
			f.wantError(f.eval(allocates, "k"), "")
		})
	}

	withFixture(t, string(sim.SlotMigrating), func(f *fixture) {
		f.node.StartRejecting(sim.SlotMigrating)
		f.wantError(f.eval(allocates, "a"), "")
		f.wantError(f.eval(reads, "a", "b"), "TRYAGAIN")
		f.wantError(f.eval(allocates, "b"), "")
		f.wantError(f.eval(reads, "a", "b"), "")
		f.wantError(f.eval(freesAllocates, "a", "b"), "ERR Script attempted to access a non local key")
	})
}

func TestCrashesKeepTheRightData(t *testing.T) {
	for keep, want := range map[sim.Keep]int{sim.KeepAll: 3, sim.KeepReplicated: 2, sim.KeepNone: 0} {
		withFixture(t, fmt.Sprint("keeps ", want), func(f *fixture) {
			f.node.SetReplicationLag(second)
			call := []core.Call{{Command: "EVAL", Script: increment, Keys: []string{"n"}}}
			for i, timeout := range []time.Duration{100 * ms, 1500 * ms, 100 * ms} {
				if _, acknowledged, _ := f.link.PipelineAndWait(f.Context(), call, 1, timeout); acknowledged != i%2 {
					f.Errorf("%d replicas acknowledged within %v, want %d", acknowledged, timeout, i%2)
				}
			}

			f.node.Crash(keep)
			f.node.Restart(second)
			f.wantError(f.eval(increment, "n"), "LOADING")
			time.Sleep(second)
			_, err := f.link.EvalSha(f.Context(), fmt.Sprintf("%x", sha1.Sum([]byte(increment))), []string{"n"}, nil)
			f.wantError(err, "NOSCRIPT")
			f.wantCounter(want)
		})
	}
}

func TestTTLsFollowTheNodesClock(t *testing.T) {
	withFixture(t, "one key", func(f *fixture) {
		wantTTL := func(when string, want time.Duration) {
			if got, _ := f.node.Command("PTTL", "k"); got != int(want/ms) {
				f.Errorf("%s: the TTL is %v ms, want %v", when, got, want)
			}
		}
		_, _ = f.node.Command("SET", "k", "v", "PX", "60000")
		f.node.Step(-10 * second)
		wantTTL("after setting the clock back", 70*second)
		f.node.SetRate(1.5)
		time.Sleep(20 * second)
		wantTTL("on a fast clock", 40*second)
		f.node.Crash(sim.KeepAll)
		time.Sleep(20 * second)
		wantTTL("after a crash", 10*second)
	})
}

func TestPausedClientSendsNothing(t *testing.T) {
	withFixture(t, "with its clock stopped", func(f *fixture) {
		start := time.Now()
		f.client.Pause(true)
		time.AfterFunc(10*second, func() {
			f.wantCounter(0)
			if !f.client.Clock.Now().Equal(start) {
				f.Error("the clock has advanced")
			}
			f.client.Resume()
		})

		f.wantError(f.eval(increment, "n"), "")
		if !f.client.Clock.Now().Equal(time.Now()) {
			f.Error("the clock has not caught up")
		}
	})
}

func TestFaultsOfSubscriptions(t *testing.T) {
	tests := []struct {
		name     string
		faults   sim.Faults
		inject   func(*fixture)
		received string
		broken   bool
	}{
		{name: "none", received: "ab"},
		{name: "lost", faults: sim.Faults{MessageLost: 1}},
		{name: "repeated", faults: sim.Faults{MessageRepeated: 1}, received: "aabb"},
		{name: "hung", faults: sim.Faults{SubscriptionHung: 1}},
		{name: "stranded", inject: func(f *fixture) { f.node.StrandSubscriptions() }},
		{name: "crash", inject: func(f *fixture) { f.node.Crash(sim.KeepAll) }, broken: true},
	}
	for _, test := range tests {
		withFixture(t, test.name, func(f *fixture) {
			f.cluster.SetFaults(&test.faults)
			time.AfterFunc(time.Minute, func() {
				if test.inject != nil {
					test.inject(f)
				}
				_, _ = f.node.Command("PUBLISH", "news", "a")
				_, _ = f.node.Command("PUBLISH", "other", "x")
				_, _ = f.node.Command("PUBLISH", "news", "b")
			})

			ctx, cancel := context.WithTimeout(f.Context(), 2*time.Minute)
			defer cancel()
			received := ""
			err := f.link.Subscribe(ctx, "news", func() {}, func(message string) { received += message })
			if broken := !errors.Is(err, context.DeadlineExceeded); received != test.received || broken != test.broken {
				f.Errorf("received %q and then %v, want %q", received, err, test.received)
			}
		})
	}
}
