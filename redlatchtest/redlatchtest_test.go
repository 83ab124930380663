//go:build go1.25

package redlatchtest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/redlatchtest"
)

// recorder is a test that may fail.
type recorder struct {
	testing.TB
	errors  []string
	cleanup func()
}

func (r *recorder) Errorf(format string, _ ...any) { r.errors = append(r.errors, format) }
func (r *recorder) Cleanup(f func())               { r.cleanup = f }

func take(t *testing.T, l redlatch.Locker) *redlatch.Lease {
	t.Helper()
	lease, err := l.Lock(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

func free(t *testing.T, lease *redlatch.Lease) {
	t.Helper()
	if err := lease.Release(t.Context()); err != nil {
		t.Error(err)
	}
}

// Two processes hand a lock on to each other, by a message: they would ask again after a minute.
func TestHandOver(t *testing.T) {
	for _, count := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			nodes := []*redlatchtest.Node{{}, {}, {}}[:count]
			opts := &redlatch.Options{MinBusyWait: time.Minute, MaxBusyWait: time.Minute}
			a, b := redlatchtest.New(t, opts, nodes...), redlatchtest.New(t, opts, nodes...)
			first, next := take(t, a.Mutex("report")), make(chan *redlatch.Lease, 1)
			go func() {
				lease, err := b.Mutex("report").Lock(t.Context())
				if err != nil {
					t.Error(err)
				}
				next <- lease
			}()
			time.Sleep(10 * time.Second)
			if len(next) != 0 {
				t.Fatal("two have the lock")
			}
			free(t, first)
			began := time.Now()
			second := <-next
			if took := time.Since(began); took > 10*time.Millisecond || second.Token() <= first.Token() {
				t.Errorf("the next one has the lock after %v, with the token %d after %d", took, second.Token(), first.Token())
			}
			free(t, second)
		})
	}
}

func TestALeaseThatIsLeftFailsTheTest(t *testing.T) {
	for end, left := range map[string]bool{"released": false, "released a moment later": false, "left": true} {
		synctest.Test(t, func(t *testing.T) {
			r := &recorder{TB: t}
			lease := take(t, redlatchtest.New(r, nil).Mutex("report"))
			switch end {
			case "released":
				free(t, lease)
			case "released a moment later":
				time.AfterFunc(100*time.Millisecond, func() { free(t, lease) })
			}
			r.cleanup()
			if (len(r.errors) > 0) != left {
				t.Errorf("%s: the test was told %q", end, r.errors)
			}
		})
	}
}

// A test can take all leases by a restart, a single one by its lock, and knows at once when it asks.
func TestLostLeases(t *testing.T) {
	for _, count := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			nodes := []*redlatchtest.Node{{}, {}, {}}[:count]
			locks := redlatchtest.New(t, nil, nodes...)
			first, other := take(t, locks.Mutex("report")), take(t, locks.Mutex("other"))
			state, err := admin.Inspect(t.Context(), locks.Mutex("report"))
			if err != nil || len(state.Holders) != 1 {
				t.Fatalf("got %+v, %v, want one holder", state, err)
			}
			if err := admin.RevokeNow(t.Context(), locks.Mutex("report"), state.Holders[0].Owner); err != nil {
				t.Fatal(err)
			}
			if err := first.Confirm(t.Context()); !errors.Is(err, redlatch.ErrLost) {
				t.Errorf("%d nodes: got %v, want %v", count, err, redlatch.ErrLost)
			}
			if err := other.Confirm(t.Context()); err != nil {
				t.Errorf("%d nodes: another lease: %v", count, err)
			}
			time.Sleep(time.Second)
			for _, n := range nodes {
				n.Restart()
			}
			if err := other.Confirm(t.Context()); !errors.Is(err, redlatch.ErrLost) {
				t.Errorf("%d nodes, restarted: got %v, want %v", count, err, redlatch.ErrLost)
			}
			next := take(t, locks.Mutex("other"))
			if next.Token() <= other.Token() {
				t.Errorf("%d nodes, restarted: got the token %d after %d", count, next.Token(), other.Token())
			}
			free(t, next)
		})
	}
}

// What a node may go through, in virtual time.
func TestNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		locks, others := redlatchtest.New(t, nil, node), redlatchtest.New(t, nil, node)
		mutex := locks.Mutex("report")
		fails := func(is error, text string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			if _, err := mutex.TryLock(ctx); err == nil || is != nil && !errors.Is(err, is) || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want %v, %q", err, is, text)
			}
		}
		held := take(t, others.Mutex("report"))
		fails(redlatch.ErrNotAcquired, "")
		free(t, held)

		node.Fail(nil)
		fails(nil, "connection refused")
		node.Fail(errors.New("LOADING Redis is loading the dataset in memory"))
		fails(nil, "LOADING")
		node.Hang()
		fails(nil, "no answer")
		node.Recover()

		lease := take(t, mutex)
		node.Hang()
		began := time.Now()
		<-lease.Lost()
		if took := time.Since(began); took < 20*time.Second || took > 30*time.Second {
			t.Errorf("lost %v after the node hung, want what was left of 30 s", took)
		}
		node.Recover()

		lease = take(t, mutex)
		node.Restart()
		if again, err := others.Mutex("report").TryLock(t.Context()); err != nil {
			t.Errorf("the node is not empty: %v", err)
		} else {
			free(t, again)
		}
		<-lease.Lost()
		if node.Calls("extend") == 0 || node.Calls("") <= node.Calls("acquire") {
			t.Errorf("got %d extensions of %d calls", node.Calls("extend"), node.Calls(""))
		}
	})
}

// A node that hangs does not confirm a subscription.
func TestSubscribeToAHungNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		node.Hang()
		ctx, cancel := context.WithCancel(t.Context())
		ready, ended := false, make(chan error)
		go func() { ended <- node.Subscribe(ctx, "c", func() { ready = true }, func(string) {}) }()
		synctest.Wait()
		if ready {
			t.Error("the subscription was confirmed while the node hung")
		}
		node.Recover()
		synctest.Wait()
		if !ready {
			t.Error("the subscription was not confirmed after that")
		}
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
	})
}

// Commands that a client sends together have a reply each, and wait for a node that hangs.
func TestPipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		node.Hang()
		time.AfterFunc(time.Second, node.Recover)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := node.Pipeline(ctx, [][]string{{"SET", "m", "a"}}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v from a node that hangs, want %v", err, context.DeadlineExceeded)
		}
		got, err := node.Pipeline(t.Context(), [][]string{
			{"SET", "m", "b", "NX", "GET", "PX", "1000"}, {"EVALSHA", "0", "1", "m"}, {"ZADD", "l", "GT", "CH", "7", "token"}, {"ZCARD", "l"},
		})
		if err != nil || len(got) != 4 || got[0] != nil || got[2] != int64(1) || got[3] != int64(1) {
			t.Fatalf("got %v, %v", got, err)
		}
		if err, failed := got[1].(error); !failed || !errors.Is(err, core.ErrNoScript) {
			t.Errorf("got %v of a script that is not cached, want %v", got[1], core.ErrNoScript)
		}
		if all, acquired := node.Calls(""), node.Calls("acquire"); all != 3 || acquired != 1 {
			t.Errorf("counted %d commands, %d of them for an acquisition, want 3 and 1", all, acquired)
		}
	})
}
