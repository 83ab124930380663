package owned_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/owned"
)

const (
	ms = time.Millisecond

	ownedID = "owned:0123456789abcdef0123456789abcdef"
	mutexID = "0123456789abcdef0123456789abcdef"
)

// Replies to lua/read.lua.
var (
	free         = fake.Reply([]any{"", 0, "", "", 0, 0})
	heldAsMutex  = fake.Reply([]any{mutexID, 1000, "", "", 0, 0})
	uncommitted  = fake.Reply([]any{ownedID, 1000, "", "", 0, 0})
	heldByAlice  = aliceHolds(1000, 0)
	heldByBob    = fake.Reply([]any{ownedID + ":bob", 1000, "bob", "", 8, 0})
	alicesRecord = owned.Record{Owner: "alice", Data: []byte("secret"), Token: 7, ValidUntil: at(988 * ms)}
)

func aliceHolds(millisLeft, version int) fake.Handler {
	return fake.Reply([]any{ownedID, millisLeft, "alice", "secret", 7, version})
}

func at(d time.Duration) time.Time { return fake.Start.Add(d) }

func wantRecord(t *testing.T, got, expected owned.Record) {
	t.Helper()
	got.ValidUntil = got.ValidUntil.UTC()
	want.Equal(t, "record", got, expected)
}

// newLock returns a lock on one node for each handler, which says how that node replies to reads.
func newLock(t *testing.T, reads ...fake.Handler) (*owned.Lock, []*fake.Node) {
	nodes := fake.NewNodes(len(reads))
	for i, node := range nodes {
		node.On("read", reads[i])
	}
	return owned.New(fake.NewEngine(t, nil, nodes...), "m"), nodes
}

func TestInvalidArgumentsSendNothing(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		lock, nodes := newLock(t, free)
		ctx, longest, largest := t.Context(), strings.Repeat("a", owned.MaxOwnerSize), make([]byte, owned.MaxDataSize)
		errorOf := func(_ owned.Record, err error) error { return err }

		for _, err := range []error{
			errorOf(lock.TryAcquire(ctx, "", time.Second, nil)),
			errorOf(lock.TryAcquire(ctx, longest+"a", time.Second, nil)),
			errorOf(lock.TryAcquire(ctx, "alice", 0, nil)),
			errorOf(lock.TryAcquire(ctx, "alice", 1000*24*time.Hour, nil)),
			errorOf(lock.TryAcquire(ctx, "alice", time.Second, make([]byte, owned.MaxDataSize+1))),
			errorOf(lock.Renew(ctx, "", time.Second)),
			errorOf(lock.Renew(ctx, "alice", -time.Second)),
			lock.Release(ctx, ""),
		} {
			want.ErrorIs(t, err, core.ErrInvalid)
		}
		want.Equal(t, "calls", nodes[0].Count("acquire")+nodes[0].Count("read"), 0)
		want.NoError(t, errorOf(lock.TryAcquire(ctx, longest, time.Second, largest)))
	})
}

func TestAcquireTakesTheMutexBrieflyAndThenCommits(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.SetReplicas(1)
		node.On("acquire", fake.After(10*ms, fake.Grant(7)))
		eng := fake.NewEngine(t, &core.Options{MinReplicas: 1}, node)
		record, err := owned.New(eng, "m").TryAcquire(t.Context(), "alice", time.Minute, []byte("data"))
		want.NoError(t, err)
		wantRecord(t, record, owned.Record{Owner: "alice", Data: []byte("data"), Token: 7, ValidUntil: at(59398 * ms)})

		acquire, commit := node.Last("acquire"), node.Last("commit")
		want.Equal(t, "keys", commit.Keys, []string{
			"m", "m{m}:redlatch:state", "m{m}:redlatch:queue", "m{m}:redlatch:waiters",
			"m{m}:redlatch:tombstones", "m{m}:redlatch:owner",
		})
		want.Equal(t, "provisional TTL", acquire.Arg(3), "9000")
		want.Equal(t, "commit", commit.Args, []string{acquire.ID(), "60000", "65000", "alice", "data", "7"})
		want.Equal(t, "replicas", commit.Replicas, 1)

		synctest.Sleep(30 * time.Second)
		want.NoError(t, eng.Close())
		want.Equal(t, "further calls", node.Count("extend")+node.Count("release"), 0)
	})
}

func TestAcquireReleasesTheMutexIfTheCommitFails(t *testing.T) {
	for name, tt := range map[string]struct {
		commits []fake.Handler
		message string
	}{
		"refused":   {[]fake.Handler{fake.OK, fake.Refuse, fake.Refuse}, "lease lost"},
		"undecided": {[]fake.Handler{fake.OK, fake.Refuse, fake.Loading}, "node 2: LOADING"},
		"too slow":  {[]fake.Handler{fake.After(990*ms, fake.OK)}, "lease lost"},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			lock, nodes := newLock(t, slices.Repeat([]fake.Handler{free}, len(tt.commits))...)
			for i, node := range nodes {
				node.On("commit", tt.commits[i])
			}
			_, err := lock.TryAcquire(t.Context(), "alice", time.Second, nil)
			want.ErrorContains(t, err, tt.message)
			synctest.Sleep(0)
			want.Equal(t, "releases", nodes[0].Count("release"), 1)
		})
	}
}

func TestCanceledAcquireReturnsItsRecordOrReleasesTheLock(t *testing.T) {
	type method func(*owned.Lock, context.Context, string, time.Duration, []byte) (owned.Record, error)
	for name, acquire := range map[string]method{
		"Acquire":    (*owned.Lock).Acquire,
		"TryAcquire": (*owned.Lock).TryAcquire,
	} {
		t.Run(name, func(t *testing.T) {
			fake.CancelAtEachUse(t, func(t *testing.T, ctx context.Context) error {
				lock, nodes := newLock(t, free)
				node := nodes[0]
				node.On("acquire", fake.After(ms, fake.Grant(7)))
				node.On("commit", fake.After(ms, fake.OK))

				record, err := acquire(lock, ctx, "alice", time.Hour, nil)
				synctest.Sleep(time.Second)
				if err != nil {
					want.Equal(t, "releases, one for each grant", node.Count("release"), node.Count("acquire"))
					return err
				}
				want.Equal(t, "token", record.Token, 7)
				want.Equal(t, "commits", node.Count("commit"), 1)
				want.Equal(t, "releases", node.Count("release"), 0)
				return nil
			})
		})
	}
}

func TestRefusedAcquireDescribesTheHolder(t *testing.T) {
	const stillAcquiring = "another call is still acquiring it, or it is changing hands; try again"
	for name, tt := range map[string]struct {
		read     fake.Handler
		message  string
		attempts int
	}{
		"same owner":    {heldByAlice, `already held by the same owner, "alice"`, 1},
		"another owner": {heldByBob, `held by "bob"`, 1},
		"mutex":         {heldAsMutex, "held or awaited by another client", 1},
		"no record yet": {uncommitted, stillAcquiring, 1 + tuning.SplitVoteRetries},
		"free again":    {free, stillAcquiring, 1 + tuning.SplitVoteRetries},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			lock, nodes := newLock(t, tt.read)
			nodes[0].On("acquire", fake.Refuse)
			nodes[0].On("confirm", fake.Reply(1000))
			_, err := lock.TryAcquire(t.Context(), "alice", time.Second, nil)

			want.ErrorIs(t, err, core.ErrNotAcquired)
			want.Equal(t, "wraps a HeldError", errors.As(err, new(*owned.HeldError)), true)
			want.Equal(t, "message", fmt.Sprint(err), `redlatch: owned lock "m": `+tt.message)
			want.Equal(t, "attempts", nodes[0].Count("acquire"), tt.attempts)
		})
	}
}

func TestSameOwnerNeedsReplicas(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		node.On("acquire", fake.Refuse)
		node.On("read", heldByAlice)
		node.On("confirm", fake.Reply(1000))
		lock := owned.New(fake.NewEngine(t, &core.Options{MinReplicas: 1}, node), "m")

		_, err := lock.TryAcquire(t.Context(), "alice", time.Second, nil)
		want.ErrorContains(t, err, "NOREPLICAS")
		node.SetReplicas(1)
		_, err = lock.TryAcquire(t.Context(), "alice", time.Second, nil)
		want.ErrorContains(t, err, "same owner")
	})
}

func TestGetReturnsTheHolderOfAMajority(t *testing.T) {
	for name, tt := range map[string]struct {
		reads   []fake.Handler
		message string // of the error, if there is one
	}{
		"majority":                 {reads: []fake.Handler{heldByAlice, heldByBob, heldByAlice}},
		"possible majority":        {[]fake.Handler{heldByAlice, free, fake.Loading}, "node 2: LOADING"},
		"record on one node":       {[]fake.Handler{heldByAlice, uncommitted, fake.Loading}, "node 2: LOADING"},
		"two expiries differ":      {reads: []fake.Handler{aliceHolds(5000, 0), heldByAlice, free}},
		"expiries differ":          {reads: []fake.Handler{aliceHolds(10, 0), aliceHolds(5000, 0), heldByAlice}},
		"minority":                 {[]fake.Handler{heldByAlice, free, free}, "not locked"},
		"the failed node can tell": {[]fake.Handler{heldByAlice, heldByBob, fake.Loading}, "node 2: LOADING"},
		"mutex":                    {[]fake.Handler{heldAsMutex}, "another client"},
		"no record yet":            {[]fake.Handler{uncommitted}, "still acquiring"},
		"malformed":                {[]fake.Handler{fake.OK}, "unexpected reply"},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			lock, _ := newLock(t, tt.reads...)
			record, err := lock.Get(t.Context())
			if tt.message != "" {
				want.ErrorContains(t, err, tt.message)
				return
			}
			want.NoError(t, err)
			wantRecord(t, record, alicesRecord)
		})
	}
}

func TestOnlyTheOwnerCanRenewAndRelease(t *testing.T) {
	for name, tt := range map[string]struct {
		read fake.Handler
		err  error
	}{
		"free":          {free, owned.ErrNotLocked},
		"another owner": {heldByBob, core.ErrNotAcquired},
		"mutex":         {heldAsMutex, core.ErrNotAcquired},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			lock, nodes := newLock(t, tt.read)
			_, err := lock.Renew(t.Context(), "alice", time.Second)
			want.ErrorIs(t, err, tt.err)
			want.ErrorIs(t, lock.Release(t.Context(), "alice"), tt.err)
			want.Equal(t, "writes", nodes[0].Count("renew")+nodes[0].Count("remove")+nodes[0].Count("acquire"), 0)
		})
	}
}

func TestRenewSendsEachNodeTheVersionThatItReported(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		lock, nodes := newLock(t, aliceHolds(1000, 4), free, aliceHolds(1000, 6))
		nodes[0].On("renew", fake.After(10*ms, fake.OK), fake.Refuse)
		nodes[1].On("renew", fake.Refuse)

		record, err := lock.Renew(t.Context(), "alice", time.Minute)
		want.NoError(t, err)
		want.Equal(t, "ValidUntil", record.ValidUntil.UTC(), at(59398*ms))
		for i, version := range []string{"4", "", "6"} {
			want.Equal(t, "arguments", nodes[i].Last("renew").Args, []string{ownedID, "60000", "65000", version})
		}

		_, err = lock.Renew(t.Context(), "alice", time.Minute)
		want.ErrorIs(t, err, owned.ErrNotLocked)
	})
}

func TestReleaseNamesTheIDRatherThanTheOwner(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		lock, nodes := newLock(t, heldByAlice)
		want.NoError(t, lock.Release(t.Context(), "alice"))
		want.Equal(t, "arguments", nodes[0].Last("remove").Args, []string{ownedID, "5000"})
	})
}

func TestForceReleaseSparesAnOrdinaryMutex(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		lock, nodes := newLock(t, heldAsMutex)
		_, err := lock.ForceRelease(t.Context())
		want.ErrorIs(t, err, core.ErrNotAcquired)

		nodes[0].On("read", heldByAlice)
		record, err := lock.ForceRelease(t.Context())
		want.NoError(t, err)
		wantRecord(t, record, alicesRecord)
		want.Equal(t, "removals", nodes[0].Count("remove"), 1)
	})
}

func TestZeroLockIsInvalidForPackageAdmin(t *testing.T) {
	_, err := admin.Inspect(t.Context(), &owned.Lock{})
	want.ErrorIs(t, err, core.ErrInvalid)
}

// newLockWithoutPipelines is like newLock, but it takes fewer calls to make a node fall behind.
func newLockWithoutPipelines(t *testing.T, reads ...fake.Handler) (*owned.Lock, []*fake.Node) {
	var scripters []core.Scripter
	nodes := fake.NewNodes(len(reads))
	for i, node := range nodes {
		node.On("read", reads[i])
		scripters = append(scripters, node.Basic())
	}
	return owned.New(fake.NewEngine(t, nil, scripters...), "m"), nodes
}

// The third node answers the 128 calls in flight every 2 s, and 200 arrive in that time. Their contexts never end.
func TestCallsDoNotPileUpBehindOneNode(t *testing.T) {
	const roundTrip, interval = 2 * time.Second, 10 * ms
	get := func(l *owned.Lock) error { _, err := l.Get(context.Background()); return err }
	release := func(l *owned.Lock) error { return l.Release(context.Background(), "alice") }

	for name, tt := range map[string]struct {
		call        func(*owned.Lock) error
		load, drain time.Duration // for how long calls arrive, and how much longer the node may get them
	}{
		"reads":    {get, 30 * time.Second, 0},
		"releases": {release, 80 * time.Second, tuning.MaxNodeLag + 3*time.Second},
	} {
		fake.Subtest(t, name, func(t *testing.T) {
			lock, nodes := newLockWithoutPipelines(t, heldByAlice, heldByAlice, fake.After(roundTrip, heldByAlice))
			nodes[2].On("remove", fake.After(roundTrip, heldByAlice))

			var callers sync.WaitGroup
			for ; fake.Now() < tt.load; time.Sleep(interval) {
				callers.Go(func() { want.NoError(t, tt.call(lock)) })
			}
			callers.Wait()
			synctest.Sleep(tt.drain + roundTrip)
			received := nodes[2].Count("read") + nodes[2].Count("remove")
			synctest.Sleep(time.Hour)
			want.Equal(t, "calls that came later", nodes[2].Count("read")+nodes[2].Count("remove")-received, 0)
			want.Equal(t, "some calls were dropped", nodes[2].Count("read") < nodes[0].Count("read"), true)
		})
	}
}

func TestDistantNodeGetsEveryWriteOfABurst(t *testing.T) {
	const calls = 4000
	for script, call := range map[string]func(*owned.Lock) error{
		"remove": func(l *owned.Lock) error { return l.Release(context.Background(), "alice") },
		"renew":  func(l *owned.Lock) error { _, err := l.Renew(context.Background(), "alice", time.Hour); return err },
	} {
		fake.Subtest(t, script, func(t *testing.T) {
			lock, nodes := newLockWithoutPipelines(t, heldByAlice, heldByAlice, fake.After(200*ms, heldByAlice))
			nodes[2].On(script, fake.After(200*ms, fake.OK))

			var callers sync.WaitGroup
			for range calls {
				callers.Go(func() { want.NoError(t, call(lock)) })
			}
			callers.Wait()

			synctest.Sleep(3500 * ms) // longer than Timeout
			want.Equal(t, "some calls are still queued", nodes[2].Count(script) < calls, true)

			synctest.Sleep(time.Hour)
			want.Equal(t, "all have arrived", nodes[2].Count(script) >= calls, true)
		})
	}
}

// Without pipelines, each step of the set takes many round trips.
func TestLargestSetReachesADistantNodeAndIsReleasedWithAnEndedContext(t *testing.T) {
	for _, count := range []int{1, 3} {
		fake.Subtest(t, fmt.Sprint(count, " nodes"), func(t *testing.T) {
			var scripters []core.Scripter
			nodes := fake.NewNodes(count)
			for _, node := range nodes {
				node.On("read", heldByAlice)
				scripters = append(scripters, node.Basic())
			}
			distant := nodes[count-1]
			for script, reply := range map[string]fake.Handler{
				"acquire": fake.Grant(fake.Token), "commit": fake.OK, "read": heldByAlice, "remove": fake.OK,
			} {
				distant.On(script, fake.After(60*ms, reply))
			}

			eng := fake.NewEngine(t, nil, scripters...)
			var locks []*owned.Lock
			for i := range owned.MaxSetSize {
				locks = append(locks, owned.New(eng, fmt.Sprint(i)))
			}
			_, err := owned.All(locks...).TryAcquire(t.Context(), "alice", time.Minute, nil)
			want.NoError(t, err)
			want.NoError(t, owned.All(locks...).Release(fake.Timeout(t, 0), "alice"))

			synctest.Sleep(time.Minute)
			for _, script := range []string{"acquire", "commit", "remove"} {
				want.Equal(t, "calls of "+script, distant.Count(script), owned.MaxSetSize)
			}
		})
	}
}
