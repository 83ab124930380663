package virtual_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/owned"
)

// ownedSet returns the set with one lock for each letter of names.
func (p *process) ownedSet(names string) *owned.Set {
	var locks []*owned.Lock
	for _, name := range names {
		locks = append(locks, p.OwnedLock(string(name)))
	}
	return owned.All(locks...)
}

// ownSet acquires a set, which must be free, in a new process.
func (w *world) ownSet(names, owner string, ttl time.Duration) []owned.Record {
	w.Helper()
	records, err := w.newProcess().ownedSet(names).TryAcquire(w.ctx, owner, ttl, []byte(secret))
	w.mustSucceed(err)
	time.Sleep(fewRoundTrips)
	return records
}

// wantOwners checks who holds the locks a, b and c. A free lock is "-", and one that is held without an owner is "?".
func (w *world) wantOwners(want string) {
	w.Helper()
	time.Sleep(fewRoundTrips)
	var owners []string
	p := w.newProcess()
	for _, name := range "abc" {
		switch record, err := p.OwnedLock(string(name)).Get(w.ctx); {
		case errors.Is(err, owned.ErrNotLocked):
			owners = append(owners, "-")
		case errors.Is(err, redlatch.ErrNotAcquired):
			owners = append(owners, "?")
		default:
			w.mustSucceed(err)
			owners = append(owners, record.Owner)
		}
	}
	wantEqual(w, "the owners", strings.Join(owners, " "), want)
}

func (w *world) wantHeldMember(err error, name, owner string, sameOwner bool) {
	w.Helper()
	if held := w.heldError(err); held.Name != name || held.Holder.Owner != owner || held.SameOwner != sameOwner {
		w.Fatalf("got the error %v, want %q held by %q, with SameOwner %t", err, name, owner, sameOwner)
	}
}

func (w *world) waitForSet(p *process, names, owner string) *waiter {
	return w.waitFor(func(ctx context.Context) (*redlatch.Lease, error) {
		return nil, errorOf(p.ownedSet(names).Acquire(ctx, owner, time.Minute, nil))
	})
}

type acquireSet func(*owned.Set, context.Context, string, time.Duration, []byte) ([]owned.Record, error)

// runWithBothMethods runs test with Acquire and with TryAcquire, on one node and on three.
func runWithBothMethods(t *testing.T, test func(*world, acquireSet)) {
	runNamedOn1And3(t, "Acquire", func(w *world) { test(w, (*owned.Set).Acquire) })
	runNamedOn1And3(t, "TryAcquire", func(w *world) { test(w, (*owned.Set).TryAcquire) })
}

func TestOwnedSetIsRenewedAndReleasedByOtherProcesses(t *testing.T) {
	runWithBothMethods(t, func(w *world, acquire acquireSet) {
		p := w.newProcess()
		p.inject(anyScript, always, runTwice)
		w.doAll("HSET", "b{b}:redlatch:state", "token", "4000000000000000") // so that the records differ
		w.doAll("PEXPIRE", "b{b}:redlatch:state", "1000")
		records, err := acquire(p.ownedSet("cab"), w.ctx, "alice", time.Second, []byte(secret))
		w.mustSucceed(err)
		p.kill()
		wantEqual(w, "the last record is that of b", records[2].Token > 4e15, true)

		renewed, err := w.newProcess().ownedSet("cab").Renew(w.ctx, "alice", time.Minute)
		w.mustSucceed(err)
		for i := range records {
			w.wantRecord(renewed[i], records[i])
		}
		time.Sleep(expiry)
		w.wantOwners("alice alice alice")

		w.mustSucceed(w.newProcess().ownedSet("abc").Release(w.ctx, "alice"))
		w.wantOwners("- - -")
		w.doAll("DEL", "b{b}:redlatch:state")
	})
}

func TestRefusedOwnedSetNamesTheLockAndStoresNoOwner(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("b", "bob", time.Minute)
		p := w.newProcess()
		_, err := p.ownedSet("abc").TryAcquire(w.ctx, "alice", time.Minute, nil)
		w.wantHeldMember(err, "b", "bob", false)
		w.wantMessage(err, `owned lock "b": held by "bob"`)
		w.wantOwners("- bob -")
		wantEqual(w, "commits", p.calls("commit"), 0)
	})
}

func TestOwnedSetHasSameOwnerOnlyIfEveryMemberIsHeld(t *testing.T) {
	runWithBothMethods(t, func(w *world, acquire acquireSet) {
		p := w.newProcess()
		w.ownSet("a", "bob", time.Minute)
		w.ownSet("c", "alice", time.Minute)
		w.wantHeldMember(errorOf(acquire(p.ownedSet("abc"), w.ctx, "alice", time.Minute, nil)), "a", "bob", false)
		w.wantHeldMember(errorOf(acquire(p.ownedSet("bc"), w.ctx, "alice", time.Minute, nil)), "c", "alice", false)
		w.wantOwners("bob - alice")
		wantEqual(w, "confirmations", p.calls("confirm"), 0)

		w.ownSet("b", "alice", 90*time.Second) // c expires first
		w.wantHeldMember(errorOf(acquire(p.ownedSet("bc"), w.ctx, "alice", time.Minute, nil)), "c", "alice", true)
		wantEqual(w, "confirmations of the two members", p.calls("confirm"), 2*len(w.nodes))
	})
}

// The first call fails after its commit, and its releases arrive after the retry has begun.
// Checks docs/guarantees.md#an-owned-set-is-whole-or-free.
func TestRetryReliesOnAnOwnedSetOnlyIfNoMemberIsUndone(t *testing.T) {
	for name, losesMember := range map[string]bool{"all are confirmed": false, "one is undone first": true} {
		runNamedOn1And3(t, name, func(w *world) {
			p, retry := w.newProcess(), w.newProcess()
			p.inject("commit", always, delayReply(150*ms))
			p.inject("release", always, delayRequest(time.Second))
			_, err := p.ownedSet("abc").TryAcquire(w.withTimeout(100*ms), "alice", time.Minute, nil)
			w.wantMessage(err, "deadline exceeded")
			time.Sleep(300 * ms)

			slow, owners := w.newProcess(), "alice alice alice"
			if losesMember {
				slow.inject("confirm", always, delayRequest(2*time.Second))
				owners = "alice alice -"
			}
			set := owned.All(retry.OwnedLock("a"), retry.OwnedLock("b"), slow.OwnedLock("c"))
			var held *owned.HeldError
			_, err = set.TryAcquire(w.ctx, "alice", time.Minute, nil)
			wantEqual(w, "SameOwner", errors.As(err, &held) && held.SameOwner, !losesMember)
			time.Sleep(expiry)
			w.wantOwners(owners)
		})
	}
}

// The fault hits only c, which another provider acquires.
// Checks docs/guarantees.md#an-owned-set-is-whole-or-free.
func TestOwnedSetThatFailsLeavesNothingBehind(t *testing.T) {
	vanish := func(w *world) fault { return before(func() { w.doAll("DEL", "c") }) }
	for name, tt := range map[string]struct {
		script string
		fault  func(*world) fault
		want   error
	}{
		"acquire fails": {"acquire", func(*world) fault { return failWith(errRefused) }, errNode},
		"commit fails":  {"commit", func(*world) fault { return failWith(errRefused) }, errNode},
		"reply is lost": {"commit", func(*world) fault { return breakAfterRunning }, errNode},
		"lock vanishes": {"commit", vanish, redlatch.ErrLost},
	} {
		t.Run(name, func(t *testing.T) {
			runWithBothMethods(t, func(w *world, acquire acquireSet) {
				p, faulty := w.newProcess(), w.newProcess()
				set := owned.All(p.OwnedLock("a"), p.OwnedLock("b"), faulty.OwnedLock("c"))
				heal := faulty.inject(tt.script, always, tt.fault(w))
				w.wantError(errorOf(acquire(set, w.ctx, "alice", time.Minute, nil)), tt.want)
				w.wantOwners("- - -")

				heal()
				w.mustSucceed(errorOf(acquire(set, w.ctx, "alice", time.Minute, nil)))
				w.wantOwners("alice alice alice")
			})
		})
	}
}

// The call gets b 100 ms before a. Each commit is in time for its own lock, but b expires during that of a.
func TestOwnedSetIsNotReturnedOnceAMemberHasExpired(t *testing.T) {
	run(t, 1, func(w *world) {
		w.ownSet("b", "bob", time.Second)
		p, distant := w.newProcess(), w.newProcess()
		distant.setRoundTrip(100 * ms)
		p.inject("commit", always, delayReply(930*ms))
		_, err := owned.All(p.OwnedLock("a"), distant.OwnedLock("b")).Acquire(w.ctx, "alice", time.Second, nil)
		w.wantError(err, redlatch.ErrLost)
		w.wantMessage(err, `"b"`)
	})
}

func TestProcessThatDiesBeforeItCommitsASetBlocksItOnlyBriefly(t *testing.T) {
	runOn1And3(t, func(w *world) {
		dying, slow := w.newProcess(), w.newProcess()
		slow.inject("acquire", once, delayRequest(time.Second))
		time.AfterFunc(500*ms, func() { dying.kill(); slow.kill() })
		set := owned.All(dying.OwnedLock("a"), dying.OwnedLock("b"), slow.OwnedLock("c"))
		wantEqual(w, "the call has failed", errorOf(set.TryAcquire(w.ctx, "alice", time.Hour, nil)) != nil, true)
		w.wantOwners("? ? -")
		time.Sleep(3 * timeout)
		w.wantOwners("- - -")
	})
}

func TestOwnedSetReportsLostMembersAndReleasesTheRest(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("abc", "alice", time.Minute)
		w.eachNode((*node).restartEmpty)
		time.Sleep(expiry)
		w.ownSet("b", "bob", time.Minute)
		w.ownSet("c", "alice", time.Minute)

		set := w.newProcess().ownedSet("abc")
		for _, err := range []error{errorOf(set.Renew(w.ctx, "alice", time.Minute)), set.Release(w.ctx, "alice")} {
			w.wantError(err, owned.ErrNotLocked, redlatch.ErrNotAcquired)
			w.wantMessage(err, `"a": not locked`)
			w.wantHeldMember(err, "b", "bob", false)
		}
		w.wantOwners("- bob -")
	})
}

// One member is gone, and the other cannot be reached. Renew has failed for good, but Release must be called again.
func TestOwnedSetReportsTheErrorThatTheCallerMustActOn(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("b", "alice", time.Minute)
		p, faulty := w.newProcess(), w.newProcess()
		faulty.inject(anyScript, always, failWith(errRefused))
		set := owned.All(p.OwnedLock("a"), faulty.OwnedLock("b"))
		w.wantError(errorOf(set.Renew(w.ctx, "alice", time.Minute)), owned.ErrNotLocked)
		w.wantError(set.Release(w.ctx, "alice"), errNode)
		w.wantMessage(p.ownedSet("vwxyz").Release(w.ctx, "alice"), `"x": not locked; and 2 more`)
	})
}

func TestOwnedSetIsNeitherConfirmedNorRenewedWithoutOneMember(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("ab", "alice", time.Minute)
		p, faulty := w.newProcess(), w.newProcess()
		faulty.inject("confirm", always, failWith(errRefused))
		faulty.inject("renew", always, failWith(errRefused))
		set := owned.All(p.OwnedLock("a"), faulty.OwnedLock("b"))
		w.wantError(errorOf(set.TryAcquire(w.ctx, "alice", time.Minute, nil)), errNode)
		w.wantError(errorOf(set.Renew(w.ctx, "alice", time.Minute)), errNode)
	})
}

// The retry first finds a with its owner, and b without one.
func TestRetryDuringTheCommitOfAnOwnedSetGetsSameOwner(t *testing.T) {
	run(t, 1, func(w *world) {
		p, slow, retry := w.newProcess(), w.newProcess(), w.newProcess()
		slow.inject("commit", once, delayRequest(2*fewRoundTrips))
		locks := []*owned.Lock{p.OwnedLock("a"), slow.OwnedLock("b")}
		set := owned.All(locks...)
		clear(locks) // the set has its own copy

		concurrently(2, func(i int) {
			if i == 0 {
				w.wantNoError(errorOf(set.TryAcquire(w.ctx, "alice", time.Minute, nil)))
				return
			}
			time.Sleep(fewRoundTrips)
			var held *owned.HeldError
			_, err := retry.ownedSet("ab").TryAcquire(w.ctx, "alice", time.Minute, nil)
			wantEqual(w, "SameOwner", errors.As(err, &held) && held.SameOwner, true)
		})
		wantEqual(w, "the retry has tried again", retry.calls("acquire") > 2, true)
	})
}

func TestOwnedSetSurvivesTheLossOfAMinority(t *testing.T) {
	run(t, 3, func(w *world) {
		w.nodes[0].Pause()
		w.ownSet("abc", "alice", time.Minute)
		set := w.newProcess().ownedSet("abc")
		w.mustSucceed(errorOf(set.Renew(w.ctx, "alice", time.Minute)))
		w.mustSucceed(set.Release(w.ctx, "alice"))
		w.ownSet("abc", "bob", time.Minute)
	})
}

func TestWaitingOwnedSetHoldsNothing(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("b", "bob", time.Minute)
		w.ownSet("a", "carol", time.Minute)
		p := w.newProcess()
		alice := w.waitForSet(w.newProcessWith(rarelyPolls), "cba", "alice")
		w.wantOwners("carol bob -")

		w.mustSucceed(p.ownedSet("a").Release(w.ctx, "carol"))
		time.Sleep(fewRoundTrips)
		w.wantOwners("? bob -")
		time.Sleep(2 * claimWindow)
		w.wantOwners("- bob -")

		w.mustSucceed(p.ownedSet("b").Release(w.ctx, "bob"))
		w.mustSucceed(alice.result(2 * fewRoundTrips))
		w.wantOwners("alice alice alice")
	})
}

// The set gets b, and keeps it while it waits for c. That must not use up its short TTL.
func TestWaitingOwnedSetDoesNotKeepAMemberUntilItExpires(t *testing.T) {
	run(t, 1, func(w *world) {
		w.ownSet("b", "bob", 50*ms)
		w.ownSet("c", "carol", 120*ms)
		w.mustSucceed(errorOf(w.newProcess().ownedSet("bc").Acquire(w.ctx, "alice", 60*ms, nil)))
	})
}

// The deadlines fall into each step of the call, including those in which it has only just asked for a lock.
func TestOwnedSetThatStopsWaitingReportsAHolderAndHoldsNothing(t *testing.T) {
	for limit := 38 * ms; limit < 50*ms; limit += ms / 2 {
		run(t, 1, func(w *world) {
			w.ownSet("c", "carol", time.Minute)
			w.ownSet("b", "bob", 50*ms)
			_, err := w.newProcess().ownedSet("abc").Acquire(w.withTimeout(limit), "alice", time.Minute, nil)
			w.wantError(err, context.DeadlineExceeded, redlatch.ErrNotAcquired)
			time.Sleep(20 * ms)
			w.wantOwners("- - carol")
		})
	}
}

func TestOwnedSetDoesNotWaitForALeaseInItsContext(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		w.wantError(redlatch.Do(w.ctx, p.mutex(), func(ctx context.Context) error {
			return errorOf(p.ownedSet("am").Acquire(ctx, "alice", time.Minute, nil))
		}), redlatch.ErrDeadlock)
	})
}

func TestOwnedSetDoesNotWaitIfAMemberIsInvalid(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		w.ownSet("a", "bob", time.Minute)
		lease := w.lock(p.RWMutex("b"))

		w.wantError(w.waitForSet(p, "ab", "alice").result(fewRoundTrips), errNode, redlatch.ErrInvalid)
		w.release(lease)
	})
}

func TestOwnedSetDoesNotWaitIfAMemberHasTheWrongType(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("a", "bob", time.Minute)
		w.doAll("HSET", "b", "field", "another program's data")
		w.doAll("PEXPIRE", "b", "60000")

		w.wantNodeError(w.waitForSet(w.newProcess(), "ab", "alice").result(fewRoundTrips), "WRONGTYPE")
	})
}

// Only one node has the other kind of lock, so the other two can grant the set once both are in reach.
func TestOwnedSetWaitsIfAMemberIsInvalidOnlyDuringAnOutage(t *testing.T) {
	run(t, 3, func(w *world) {
		w.ownSet("a", "bob", 10*time.Second)
		onlyFirstNode := func(conns []*conn) []core.Scripter { return fullAdapter(conns[:1]) }
		lease := w.lock(w.newProcessOn(onlyFirstNode, redlatch.Options{}).RWMutex("b"))

		p := w.newProcess()
		reconnect := p.conns[1].inject(anyScript, always, failWith(errRefused))
		w.wantError(errorOf(p.ownedSet("ab").TryAcquire(w.ctx, "alice", time.Minute, nil)), errNode, redlatch.ErrInvalid)
		alice := w.waitForSet(p, "ab", "alice")
		time.Sleep(time.Second)
		w.wantWaiting(alice)

		reconnect()
		w.wantNoError(alice.result(time.Minute))
		w.release(lease)
	})
}

// The two other nodes disagree about the holder, so reading it fails with the first node's error.
func TestOwnedSetWaitsIfAMemberHasTheWrongTypeOnAMinority(t *testing.T) {
	run(t, 3, func(w *world) {
		w.nodes[0].do("HSET", "a", "field", "another program's data")
		w.nodes[0].do("PEXPIRE", "a", "600000")
		defer w.nodes[0].do("DEL", "a")
		w.ownSet("a", "bob", 10*time.Second)
		w.nodes[1].do("DEL", "a")

		p := w.newProcess()
		w.wantMessage(errorOf(p.ownedSet("ab").TryAcquire(w.ctx, "alice", time.Minute, nil)), "WRONGTYPE")
		w.wantNoError(w.waitForSet(p, "ab", "alice").result(time.Minute))
	})
}

// If callers gave way to each other, they would need many more attempts, or never finish.
// Checks docs/guarantees.md#an-owned-set-is-whole-or-free.
func TestOwnersOfOverlappingSetsAllFinish(t *testing.T) {
	const callers, rounds = 8, 2
	for _, sets := range [][]string{{"abcdef", "fedcba"}, {"ab", "bc", "ca"}, {"da", "b", "cb", "dcba"}} {
		runNamedOn1And3(t, strings.Join(sets, " "), func(w *world) {
			var inUse ['g']atomic.Bool
			processes := w.newProcesses(callers)
			concurrently(callers, func(i int) {
				names, owner := sets[i%len(sets)], fmt.Sprint("owner-", i)
				set := processes[i].ownedSet(names)
				for range rounds {
					w.wantNoError(errorOf(set.Acquire(w.withTimeout(10*time.Second), owner, time.Minute, nil)))
					for _, name := range names {
						wantEqual(w, "another owner has the lock", inUse[name].Swap(true), false)
					}
					time.Sleep(5 * ms)
					for _, name := range names {
						inUse[name].Store(false)
					}
					w.wantNoError(set.Release(w.ctx, owner))
				}
			})

			requests := float64(w.calls("acquire")) / float64(w.calls("commit"))
			wantBetween(w, "requests for each lock that was acquired", requests, 1.5, 8)
		})
	}
}

func TestInvalidOwnedSetSendsNothing(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		a := p.OwnedLock("a")
		for _, set := range []*owned.Set{
			nil, {}, owned.All(), owned.All(a, nil), owned.All(a, &owned.Lock{}), p.ownedSet("aba"),
			owned.All(a, p.OwnedLock(recordKey)), p.largeSet(owned.MaxSetSize + 1),
		} {
			w.wantError(errorOf(set.TryAcquire(w.ctx, "alice", time.Minute, nil)), redlatch.ErrInvalid)
			w.wantError(errorOf(set.Acquire(w.ctx, "alice", time.Minute, nil)), redlatch.ErrInvalid)
			w.wantError(errorOf(set.Renew(w.ctx, "alice", time.Minute)), redlatch.ErrInvalid)
			w.wantError(set.Release(w.ctx, "alice"), redlatch.ErrInvalid)
		}
		wantEqual(w, "calls", w.calls(anyScript), 0)
	})
}
