package servers_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

const (
	// childEnv makes the test binary call runChild instead of running tests.
	childEnv    = "REDLATCH_TEST_CHILD"
	childExpiry = 4 * time.Second
)

// runChild acquires the lock that the command line names, and prints its token. If the lease ends, it
// releases it and prints whether it was told of the loss. It exits when its standard input is closed.
func runChild() {
	addr, kindName, name := os.Args[1], os.Args[2], os.Args[3]
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()

	node := goredis.New(redis.NewClient(&redis.Options{Addr: addr}))
	p, err := redlatch.New(&redlatch.Options{Expiry: childExpiry}, node)
	if err != nil {
		panic(err)
	}
	kind := lockKinds[slices.IndexFunc(lockKinds, func(k lockKind) bool { return k.name == kindName })]
	lease, err := kind.new(p, name).Lock(context.Background())
	if err != nil {
		panic(err)
	}
	fmt.Println(lease.Token())

	<-lease.Context().Done()
	if err := lease.Release(context.Background()); errors.Is(err, redlatch.ErrLost) {
		fmt.Println("lost")
	} else {
		fmt.Println("Release returned", err)
	}
	_ = p.Close() // waits for the release to reach the server
}

// A child is a process that runs runChild.
type child struct {
	*exec.Cmd
	output *bufio.Reader
}

func startChild(t *testing.T, s *server, kind lockKind, name string) *child {
	t.Helper()
	cmd := exec.CommandContext(testContext(t), os.Args[0], s.Addr(), kind.name, name)
	cmd.Env = append(os.Environ(), childEnv+"=1")
	cmd.Stderr = os.Stderr
	_, stdinErr := cmd.StdinPipe()
	stdout, stdoutErr := cmd.StdoutPipe()
	want.NoError(t, errors.Join(stdinErr, stdoutErr, cmd.Start()))
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has ended, which kills it
	return &child{cmd, bufio.NewReader(stdout)}
}

// signal sends KILL, STOP or CONT. It uses the shell because package syscall lacks the last two on Windows.
func (c *child) signal(t *testing.T, name string) {
	t.Helper()
	want.NoError(t, exec.Command("sh", "-c", fmt.Sprint("kill -s ", name, " ", c.Process.Pid)).Run())
}

// suspend stops the child. The signal takes effect only when the thread that receives it is scheduled, and
// until then the other threads keep running. Only on Linux does suspend wait for that.
func (c *child) suspend(t *testing.T) {
	t.Helper()
	c.signal(t, "STOP")
	if runtime.GOOS != "linux" {
		return
	}
	eventually(t, "the child has stopped", func() bool {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.Process.Pid))
		return strings.Contains(string(status), "(stopped)")
	})
}

func (c *child) readLine(t *testing.T) string {
	t.Helper()
	line, err := c.output.ReadString('\n')
	if err != nil {
		t.Fatalf("reading from the child process: %v", err)
	}
	return strings.TrimSpace(line)
}

// awaitToken waits until the child holds the lock.
func (c *child) awaitToken(t *testing.T) int64 {
	t.Helper()
	token, err := strconv.ParseInt(c.readLine(t), 10, 64)
	want.NoError(t, err)
	return token
}

// forEachKind runs test as a parallel subtest for each kind of lock, which is named after the subtest.
func forEachKind(t *testing.T, test func(t *testing.T, s *server, kind lockKind, lock redlatch.Locker)) {
	s := startServer(t)
	for _, kind := range lockKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			test(t, s, kind, kind.new(goRedisClient.connect(t, nil, s.endpoint()), t.Name()))
		})
	}
}

func TestLockOfKilledHolderExpires(t *testing.T) {
	t.Parallel()
	forEachKind(t, func(t *testing.T, s *server, kind lockKind, lock redlatch.Locker) {
		holder := startChild(t, s, kind, lock.Name())
		oldToken := holder.awaitToken(t)
		w := startWaiter(t, lock)
		time.Sleep(childExpiry + time.Second)
		w.mustBeWaiting(t)

		holder.signal(t, "KILL")
		if token := w.mustAcquire(t).Token(); token <= oldToken {
			t.Errorf("got token %d after %d, want a higher one", token, oldToken)
		}
	})
}

func TestSuspendedHolderLearnsOfLossAndReleasesNothing(t *testing.T) {
	t.Parallel()
	forEachKind(t, func(t *testing.T, s *server, kind lockKind, lock redlatch.Locker) {
		holder := startChild(t, s, kind, lock.Name())
		oldToken := holder.awaitToken(t)
		holder.suspend(t)
		lease := mustLock(t, lock)
		if lease.Token() <= oldToken {
			t.Errorf("got token %d after %d, want a higher one", lease.Token(), oldToken)
		}

		holder.signal(t, "CONT")
		if got := holder.readLine(t); got != "lost" {
			t.Errorf("the resumed holder printed %q, want %q", got, "lost")
		}
		want.NoError(t, holder.Wait())
		mustRelease(t, lease) // fails if the old holder has removed the lock
	})
}

func TestKilledWaitersDoNotBlockTryLock(t *testing.T) {
	t.Parallel()
	forEachKind(t, func(t *testing.T, s *server, kind lockKind, lock redlatch.Locker) {
		lease := mustLock(t, lock)
		waiters := make([]*child, 3)
		for i := range waiters {
			waiters[i] = startChild(t, s, kind, lock.Name())
		}
		awaitWaiters(t, lock, len(waiters))
		for _, w := range waiters {
			w.signal(t, "KILL")
		}

		mustRelease(t, lease)
		eventually(t, "TryLock succeeds", func() bool { return tryLockAndRelease(t.Context(), lock) == nil })
	})
}

func TestSuspendedWaiterIsSkippedAndServedLater(t *testing.T) {
	t.Parallel()
	forEachKind(t, func(t *testing.T, s *server, kind lockKind, lock redlatch.Locker) {
		lease := mustLock(t, lock)
		first := startChild(t, s, kind, lock.Name())
		awaitWaiters(t, lock, 1)
		second := startWaiter(t, lock)
		awaitWaiters(t, lock, 2)

		first.suspend(t)
		mustRelease(t, lease)
		lease = second.mustAcquire(t)

		first.signal(t, "CONT")
		awaitWaiters(t, lock, 1)
		mustRelease(t, lease)
		if token := first.awaitToken(t); token <= lease.Token() {
			t.Errorf("got token %d after %d, want a higher one", token, lease.Token())
		}
	})
}
