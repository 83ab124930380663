package clients

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/keys"
)

// Kinds of locks, as they are called in keys.
const (
	Mutex     = "mutex"
	RW        = "rw"
	Semaphore = "semaphore"
)

// lines are the keys of the waiters, by the kind of the lock.
var lines = map[string]string{Mutex: "queue", RW: "rw:queue", Semaphore: "permits:queue"}

// Line returns what counts the waiters of the lock of that kind and name, on the node where
// most stand.
func (s *Site) Line(tb testing.TB, kind, name string) func() int {
	tb.Helper()
	line := keys.SiblingPrefix(s.Key(name)) + lines[kind]
	ctx := context.WithoutCancel(tb.Context())
	nodes := s.Plain(tb)
	return func() (most int) {
		for _, c := range nodes {
			most = max(most, Waiters(ctx, c, line))
		}
		return most
	}
}

// Waiters counts the waiters in the line at a key.
func Waiters(ctx context.Context, c redis.Cmdable, line string) int {
	return int(c.ZCard(ctx, line).Val())
}

// Queued waits until n waiters stand in that line.
func (s *Site) Queued(tb testing.TB, kind, name string, n int) {
	tb.Helper()
	Stand(tb, n, s.Line(tb, kind, name))
}

// Stand waits until n waiters stand in the longest of the lines.
func Stand(tb testing.TB, n int, lines ...func() int) {
	tb.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for {
		most := 0
		for _, line := range lines {
			most = max(most, line())
		}
		if most == n {
			return
		}
		if time.Now().After(deadline) {
			tb.Fatalf("got %d waiters in line, want %d", most, n)
		}
		time.Sleep(time.Millisecond)
	}
}

// A Pending is a call under way that waits for a lock.
type Pending struct {
	tb     testing.TB
	cancel context.CancelFunc
	done   chan struct{}
	lease  *redlatch.Lease
	err    error
}

// Wait calls lock in a goroutine of its own.
func Wait(tb testing.TB, lock func(context.Context) (*redlatch.Lease, error)) *Pending {
	ctx, cancel := context.WithTimeout(tb.Context(), time.Minute)
	p := &Pending{tb: tb, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.lease, p.err = lock(ctx)
	}()
	tb.Cleanup(func() {
		cancel()
		<-p.done
	})
	return p
}

// Cancel ends the call's context.
func (p *Pending) Cancel() { p.cancel() }

// Done reports whether the call has returned.
func (p *Pending) Done() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Result waits for the call to return and returns what it did.
func (p *Pending) Result() (*redlatch.Lease, error) {
	<-p.done
	return p.lease, p.err
}

// Lease waits for the call to return a lease within d, or ends the test.
func (p *Pending) Lease(d time.Duration) *redlatch.Lease {
	p.tb.Helper()
	select {
	case <-p.done:
	case <-time.After(d):
		p.tb.Fatalf("no lease within %v", d)
	}
	if p.err != nil {
		p.tb.Fatal(p.err)
	}
	return p.lease
}
