package engine_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/redlock"
)

const ms = time.Millisecond

// newMutex returns the mutex "m" of a new engine. The tests use mutexes to drive this package.
func newMutex[S core.Scripter](t *testing.T, opts *core.Options, nodes ...S) *redlock.Mutex {
	t.Helper()
	return redlock.NewMutex(fake.NewEngine(t, opts, nodes...), "m")
}

func withTTL(m *redlock.Mutex, ttl time.Duration) *redlock.Mutex {
	return m.With(core.LockOptions{TTL: ttl})
}

func resourceOf(l core.Locker) *engine.Resource {
	resource, _ := engine.Resolve(l)
	return resource
}

func tryLockErr(t *testing.T, l core.Locker) error {
	_, err := l.TryLock(t.Context())
	return err
}

// tryLockMany starts TryLock on count new mutexes, one after another.
func tryLockMany(t *testing.T, eng *engine.Engine, prefix string, count int) (calls []*fake.Pending) {
	for i := range count {
		calls = append(calls, fake.Go(t.Context(), redlock.NewMutex(eng, prefix+strconv.Itoa(i)).TryLock))
	}
	return calls
}

// validUntil returns the deadline of a lease on the scale of fake.Now.
func validUntil(lease *core.Lease) time.Duration { return lease.ValidUntil().Sub(fake.Start) }

// cause returns why a lease has ended, or nil.
func cause(lease *core.Lease) error { return context.Cause(lease.Context()) }

// awaitEnd waits until a lease ends by itself, and returns when it did.
func awaitEnd(t *testing.T, lease *core.Lease) time.Duration {
	t.Helper()
	select {
	case <-lease.Context().Done():
	case <-time.After(time.Hour):
		t.Fatal("the lease is still live after an hour")
	}
	synctest.Wait()
	return fake.Now()
}

// defaultValidity is the default Expiry, less 1% and 2 ms for clock drift.
const defaultValidity = 29698 * ms

// The positions of some arguments of the scripts, for fake.Call.Arg.
const (
	acquireMode   = 2
	acquireTTL    = 3
	acquireTokens = 5
	acquireEntry  = 6
	acquireTicket = 8

	extendTTL = 2

	releaseTokenWasUsed = 3
	releaseMinHold      = 4
)

// queuedAt replies that the caller has the given position in the queue.
func queuedAt(position int) fake.Handler {
	return fake.Reply([]any{int(engine.Queued), 1, position, -1, 1})
}

var grant = fake.Grant(fake.Token)
