package virtual_test

// These tests are about a call on owned locks as a whole: in a shutdown, beside other calls, and as an event.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/owned"
	"github.com/redlatch/redlatch/tests/sim"
)

var waysToClose = map[string]func(*process) error{
	"Shutdown": func(p *process) error { return p.Shutdown(p.w.ctx) },
	"Close":    (*process).Close,
}

// The provider is closed in each of the call's steps, and the process exits as soon as that has returned.
func TestClosingWaitsForAWholeCallOnAnOwnedSet(t *testing.T) {
	const roundTrip = 20 * ms
	acquire := func(method acquireSet) func(*world, *owned.Set) error {
		return func(w *world, s *owned.Set) error { return errorOf(method(s, w.ctx, "alice", time.Minute, nil)) }
	}
	renew := func(w *world, s *owned.Set) error { return errorOf(s.Renew(w.ctx, "alice", time.Minute)) }
	release := func(w *world, s *owned.Set) error { return s.Release(w.ctx, "alice") }

	for name, tt := range map[string]struct {
		owned, owner string // which locks are owned beforehand, and by whom
		call         func(*world, *owned.Set) error
		want         []error
		ownersAfter  string
	}{
		"TryAcquire": {"", "", acquire((*owned.Set).TryAcquire), nil, "alice alice alice"},
		"Acquire":    {"", "", acquire((*owned.Set).Acquire), nil, "alice alice alice"},
		"refused":    {"b", "bob", acquire((*owned.Set).TryAcquire), []error{redlatch.ErrNotAcquired}, "- bob -"},
		"waiting":    {"b", "bob", acquire((*owned.Set).Acquire), []error{redlatch.ErrClosed}, "- bob -"},
		"Renew":      {"abc", "alice", renew, nil, "alice alice alice"},
		"Release":    {"abc", "alice", release, nil, "- - -"},
	} {
		for way, closeProvider := range waysToClose {
			for _, after := range []time.Duration{roundTrip / 4, roundTrip + roundTrip/2} {
				t.Run(fmt.Sprint(name, "/", way, "/", after), func(t *testing.T) {
					runOn1And3(t, func(w *world) {
						if tt.owned != "" {
							w.ownSet(tt.owned, tt.owner, 5*time.Second)
						}
						p := w.newProcess()
						w.wantFree(p.mutex()) // so that the nodes have their marks
						p.setRoundTrip(roundTrip)

						result := make(chan error, 1)
						go func() { result <- tt.call(w, p.ownedSet("abc")) }()
						time.Sleep(after)
						w.wantNoError(closeProvider(p))
						p.machine.Kill()

						w.wantError(<-result, tt.want...)
						w.wantOwners(tt.ownersAfter)
						w.wantError(p.ownedSet("abc").Release(w.ctx, "alice"), redlatch.ErrClosed)
					})
				})
			}
		}
	}
}

// Checks docs/guarantees.md#nothing-is-left-behind.
func TestInterruptedWorkCanReleaseItsOwnedLocks(t *testing.T) {
	for name, tt := range map[string]struct {
		interrupt func(*world, *process) error
		cause     error
	}{
		"Close": {func(_ *world, p *process) error { return p.Close() }, redlatch.ErrClosed},
		"a loss during Shutdown": {func(w *world, p *process) error {
			shutdown := w.inBackground(func() error { return p.Shutdown(w.ctx) })
			w.revoke(w.newProcess().mutex())
			return shutdown.result(time.Minute)
		}, redlatch.ErrRevoked},
	} {
		runNamed(t, name, 3, func(w *world) {
			w.ownSet("abc", "alice", time.Hour)
			p := w.newProcess()
			lease := w.lock(p.mutex())
			step := w.inBackground(func() error {
				return lease.Run(w.ctx, func(ctx context.Context) error {
					<-ctx.Done()
					wantEqual(w, "the step was interrupted", errors.Is(context.Cause(ctx), tt.cause), true)
					time.Sleep(timeout / 2)

					w.wantError(errorOf(p.ownedSet("ab").Renew(w.ctx, "alice", time.Hour)), redlatch.ErrClosed)
					w.wantNoError(p.ownedSet("ab").Release(ctx, "alice"))
					w.wantNoError(errorOf(p.OwnedLock("c").ForceRelease(w.ctx)))
					return nil
				})
			})

			w.wantNoError(tt.interrupt(w, p))
			p.machine.Kill()
			_ = step.result(noDelay)
			w.wantOwners("- - -")
		})
	}
}

func TestHolderOutsideRunCanReleaseItsOwnedLocksWhileTheProviderWaits(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("ab", "alice", time.Hour)
		p := w.newProcess()
		lease := w.lock(p.mutex())
		p.setRoundTrip(20 * ms)

		w.wantError(p.Shutdown(w.withTimeout(time.Second)), context.DeadlineExceeded)
		w.wantNoError(p.OwnedLock("a").Release(w.ctx, "alice"))

		cleanup := w.inBackground(func() error {
			<-lease.Context().Done()
			return p.OwnedLock("b").Release(w.ctx, "alice")
		})
		w.wantNoError(p.Close())
		p.machine.Kill()
		w.wantNoError(cleanup.result(noDelay))
		w.wantOwners("- - -")
	})
}

// The releases overlap, so there is always one in flight.
func TestStreamOfReleasesDoesNotKeepAProviderOpen(t *testing.T) {
	const roundTrip = 20 * ms
	for way, closeProvider := range waysToClose {
		runNamed(t, way, 1, func(w *world) {
			p := w.newProcess()
			lease := w.lock(p.mutex())
			p.setRoundTrip(roundTrip)
			go lease.Run(w.ctx, func(context.Context) error { time.Sleep(time.Second); return nil })

			var streams []*waiter
			for range 3 {
				time.Sleep(roundTrip / 3)
				streams = append(streams, w.waitFor(func(ctx context.Context) (_ *redlatch.Lease, err error) {
					for err = owned.ErrNotLocked; errors.Is(err, owned.ErrNotLocked) && ctx.Err() == nil; {
						err = p.OwnedLock("a").Release(ctx, "alice")
					}
					return nil, err
				}))
			}

			closed := w.inBackground(func() error { return closeProvider(p) })
			time.Sleep(time.Second / 2)
			w.wantWaiting(streams...)
			w.wantNoError(closed.result(time.Second))
			for _, stream := range streams {
				w.wantError(stream.result(roundTrip), redlatch.ErrClosed)
			}
		})
	}
}

func TestShutdownNamesTheOwnedLocksThatItCouldNotUndo(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		p.inject("commit", always, dropReply)
		p.inject("release", always, failWith(errRefused))
		call := w.inBackground(func() error { return errorOf(p.ownedSet("ab").TryAcquire(w.ctx, "alice", time.Minute, nil)) })

		err := p.Shutdown(w.ctx)
		w.wantError(err, redlatch.ErrNotReleased)
		w.wantMessage(err, `["a" "b"]`)
		w.wantError(call.result(noDelay), errNode, redlatch.ErrNoReply)
	})
}

func TestCloseNamesTheLocksOfAnOwnedCallThatOutlastsIt(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("ab", "alice", time.Minute)
		p := w.newProcess()
		p.inject("read", always, delayReply(time.Second))
		p.inject("remove", always, dropRequest)
		call := w.inBackground(func() error { return p.ownedSet("ab").Release(w.ctx, "alice") })

		err := p.Close()
		w.wantError(err, context.DeadlineExceeded)
		w.wantMessage(err, `["a" "b"]`)
		w.wantError(call.result(timeout), errNode, redlatch.ErrNoReply)
	})
}

func TestCloseEndsTheRetriesOfAnOwnedCall(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		p.inject("read", always, failWith(errRefused))
		call := w.inBackground(func() error { return p.owned().Release(w.ctx, "alice") })

		wantBetween(w, "the time that Close took", timed(func() { w.wantNoError(p.Close()) }), 0, fewRoundTrips)
		w.wantError(call.result(noDelay), errNode)
	})
}

// The first copy commits a at once, and b only after the second has given up.
func TestDoubledRequestIsNotToldThatItHoldsAPartOfASet(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p, slow, second := w.newProcess(), w.newProcess(), w.newProcess()
		slow.inject("commit", always, delayRequest(250*ms))
		set := owned.All(p.OwnedLock("a"), slow.OwnedLock("b"))
		first := w.inBackground(func() error { return errorOf(set.TryAcquire(w.ctx, "alice", time.Minute, nil)) })
		waiting := w.waitForSet(w.newProcess(), "ab", "alice")

		_, err := second.ownedSet("ab").TryAcquire(w.ctx, "alice", time.Minute, nil)
		w.wantHeldMember(err, "b", "", false)
		w.wantAcquiring(err)

		w.wantNoError(first.result(time.Second))
		held, _ := errors.AsType[*owned.HeldError](waiting.result(time.Second))
		wantEqual(w, "the call that waits gets SameOwner", held != nil && held.SameOwner, true)
	})
}

func TestOwnerOfAPartDoesNotWaitForARivalWhoseCommitIsLate(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("b", "alice", time.Minute)
		slow := w.newProcess()
		slow.inject("commit", always, delayRequest(250*ms))
		rival := w.inBackground(func() error {
			return errorOf(slow.ownedSet("a").TryAcquire(w.ctx, "bob", time.Minute, nil))
		})

		w.wantHeldMember(w.waitForSet(w.newProcess(), "ab", "alice").result(time.Second), "a", "bob", false)
		w.wantNoError(rival.result(time.Second))
	})
}

func TestOwnerOfAPartBacksOffWhileARivalNeverCommits(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("b", "alice", time.Minute)
		p, rival := w.newProcess(), w.newProcess()
		rival.inject("commit", always, func(b batch) ([]any, error) {
			rival.machine.Kill()
			return dropRequest(b)
		})
		w.inBackground(func() error { return errorOf(rival.ownedSet("a").TryAcquire(w.ctx, "bob", time.Minute, nil)) })

		waiting := w.waitForSet(p, "ab", "alice")
		time.Sleep(5 * time.Second)
		w.wantWaiting(waiting)
		w.wantHeldMember(waiting.result(10*time.Second), "b", "alice", false)
		wantBetween(w, "calls for each node", p.calls(anyScript)/len(w.nodes), 1, 600)
	})
}

func TestOwnerOfARevokedMemberWaitsInTheQueueOfARivalsLock(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("a", "bob", time.Minute)
		w.ownSet("b", "alice", time.Minute)
		p := w.newProcess()
		w.revoke(p.Mutex("b"))

		waiting := w.waitForSet(p, "ab", "alice")
		time.Sleep(time.Second)
		state, err := admin.Inspect(w.ctx, p.OwnedLock("a"))
		w.mustSucceed(err)
		wantEqual(w, "waiters", len(state.Waiters), 1)

		w.mustSucceed(p.OwnedLock("a").Release(w.ctx, "bob"))
		w.wantMessage(waiting.result(time.Second), `revoked from "alice"`)
	})
}

// The call finds b free, and then another copy acquires the whole set before the call reads who holds a.
func TestSetThatIsAcquiredDuringACallIsNotTakenForAPart(t *testing.T) {
	runOn1And3(t, func(w *world) {
		lease := w.lock(w.newProcess().Mutex("a"))
		p := w.newProcessOn(basicAdapter, redlatch.Options{}) // so that only the read is delayed
		p.inject("read", once, delayRequest(100*ms))
		call := w.inBackground(func() error { return errorOf(p.ownedSet("ab").TryAcquire(w.ctx, "alice", time.Minute, nil)) })

		w.release(lease)
		time.Sleep(fewRoundTrips)
		w.ownSet("ab", "alice", time.Minute)
		held, _ := errors.AsType[*owned.HeldError](call.result(time.Second))
		wantEqual(w, "SameOwner", held != nil && held.SameOwner, true)
	})
}

func (w *world) wantAcquiring(err error) {
	w.Helper()
	held, _ := errors.AsType[*owned.HeldError](err)
	wantEqual(w, "Acquiring", held != nil && held.Acquiring, true)
	w.wantMessage(err, "still acquiring", "try again")
}

func TestLockThatIsStillBeingAcquiredIsWorthARetry(t *testing.T) {
	runOn1And3(t, func(w *world) {
		w.ownSet("b", "bob", time.Minute)
		greedy, p := w.newProcess(), w.newProcess()
		greedy.inject("release", always, delayRequest(time.Second))
		refused := w.inBackground(func() error {
			return errorOf(greedy.ownedSet("ab").TryAcquire(w.ctx, "carol", time.Minute, nil))
		})

		w.wantAcquiring(errorOf(p.OwnedLock("a").TryAcquire(w.ctx, "alice", time.Minute, nil)))
		time.Sleep(time.Second)
		w.wantHeldMember(refused.result(fewRoundTrips), "b", "bob", false)
		w.wantNoError(errorOf(p.OwnedLock("a").TryAcquire(w.ctx, "alice", time.Minute, nil)))
	})
}

func TestOwnerOfAPartOfASetCanFollowTheErrorsAdvice(t *testing.T) {
	runWithBothMethods(t, func(w *world, acquire acquireSet) {
		p := w.newProcess()
		first := w.ownSet("a", "alice", time.Minute)[0]
		w.ownSet("c", "bob", time.Minute)
		_, err := acquire(p.ownedSet("abc"), w.ctx, "alice", time.Minute, nil)
		w.wantHeldMember(err, "c", "bob", false)
		w.wantMessage(err, `"alice" already holds "a"`)

		_, err = acquire(p.ownedSet("ab"), w.ctx, "alice", time.Minute, nil)
		w.wantHeldMember(err, "a", "alice", false)
		w.wantMessage(err, "acquire the other locks, and then renew the set")
		w.mustSucceed(errorOf(acquire(p.ownedSet("b"), w.ctx, "alice", time.Minute, nil)))
		records, err := p.ownedSet("ab").Renew(w.ctx, "alice", time.Minute)
		w.mustSucceed(err)
		w.wantRecord(records[0], first)
	})
}

func TestReleaseOfAnOwnedSetOutlastsAShortOutage(t *testing.T) {
	for name, tt := range map[string]struct {
		script string
		fault  fault
	}{
		"the read fails":    {"read", failWith(errRefused)},
		"the removal fails": {"remove", replyWith(sim.ReplyError("READONLY You can't write against a read only replica."))},
		"its reply is lost": {"remove", func(b batch) ([]any, error) { _, _ = b.send(); return nil, errRefused }},
	} {
		t.Run(name, func(t *testing.T) {
			runOn1And3(t, func(w *world) {
				w.ownSet("abc", "alice", time.Minute)
				p := w.newProcess()
				time.AfterFunc(time.Second, p.inject(tt.script, always, tt.fault))
				w.wantNoError(p.ownedSet("abc").Release(w.ctx, "alice"))
				w.wantOwners("- - -")
			})
		})
	}
}

func (p *process) largeSet(size int) *owned.Set {
	var locks []*owned.Lock
	for _, name := range numberedNames("seat-", size) {
		locks = append(locks, p.OwnedLock(name))
	}
	return owned.All(locks...)
}

// The reads are small requests with large replies, which together take longer than Timeout.
func TestLargeSetWithDataIsRenewedOverASlowLink(t *testing.T) {
	skipIfShort(t)
	run(t, 1, func(w *world) {
		data := make([]byte, 4000)
		w.mustSucceed(errorOf(w.newProcess().largeSet(owned.MaxSetSize).TryAcquire(w.ctx, "alice", time.Minute, data)))

		p := w.newProcess()
		p.inject(anyScript, always, limitBandwidth(1_000_000))
		w.mustSucceed(errorOf(p.owned().TryAcquire(w.ctx, "bob", time.Minute, data))) // so that p measures the link

		set := p.largeSet(owned.MaxSetSize)
		took := timed(func() { w.mustSucceed(errorOf(set.Renew(w.ctx, "alice", time.Minute))) })
		wantBetween(w, "the time to renew", took, timeout, 2*timeout)
	})
}

// One node still has an earlier holder, and keeps saying so.
func TestLargeSetDoesNotWaitLongerForANodeThatHasAnotherHolder(t *testing.T) {
	run(t, 3, func(w *world) {
		w.doAll("SET", "seat-0", foreignID, "PX", "20")
		w.nodes[0].do("PEXPIRE", "seat-0", "60000")
		set := w.newProcess().largeSet(20)
		took := timed(func() { w.mustSucceed(errorOf(set.Acquire(w.ctx, "alice", time.Minute, nil))) })
		wantBetween(w, "the time taken", took, claimWindow, 2*claimWindow)
	})
}

func TestRevokedOwnedLockIsReportedAsRevoked(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		record := w.own(p, "alice", time.Minute)
		state, err := admin.Inspect(w.ctx, p.owned())
		w.mustSucceed(err)
		w.mustSucceed(admin.Revoke(w.ctx, p.owned(), state.Holders[0].ID))

		_, getErr := p.owned().Get(w.ctx)
		_, renewErr := p.owned().Renew(w.ctx, "alice", time.Minute)
		_, acquireErr := p.owned().TryAcquire(w.ctx, "alice", time.Minute, nil)
		w.wantError(getErr, redlatch.ErrRevoked, redlatch.ErrNotAcquired)
		w.wantError(renewErr, redlatch.ErrRevoked, owned.ErrNotLocked)
		w.wantHeldBy(acquireErr, record, false)
		for _, err := range []error{getErr, renewErr, acquireErr} {
			w.wantMessage(err, `revoked from "alice"`)
		}

		w.wantNoError(p.owned().Release(w.ctx, "alice"))
		w.wantNotLocked()
	})
}

func TestInspectAcceptsEveryLockAndNamesAnOwner(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		ownerOf := func(lock admin.Lock) string {
			state, err := admin.Inspect(w.ctx, lock)
			w.mustSucceed(err)
			return state.Holders[0].Owner
		}

		w.own(p, "alice", time.Minute)
		wantEqual(w, "the owner of the owned lock", ownerOf(p.owned()), "alice")
		wantEqual(w, "the owner of the mutex", ownerOf(p.mutex()), "alice")

		w.doAll("DEL", "m") // the record stays
		w.lock(p.mutex())
		wantEqual(w, "the owner of the next holder", ownerOf(p.owned()), "")

		printers := p.Semaphore("printers", 2)
		w.lock(printers.Locker())
		wantEqual(w, "the owner of a permit", ownerOf(printers), "")
		w.wantError(errorOf(admin.Inspect(w.ctx, (*owned.Lock)(nil))), redlatch.ErrInvalid)
	})
}

func TestEachCallOnOwnedLocksEmitsOneEvent(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p, events := w.newObservedProcess(redlatch.Options{})
		set := p.ownedSet("abc")
		_, _ = set.Acquire(w.ctx, "alice", time.Minute, []byte(secret))
		_, _ = set.Acquire(w.withTimeout(time.Second), "bob", time.Minute, nil)
		_, _ = set.Renew(w.ctx, "alice", time.Minute)
		_, _ = set.Renew(w.ctx, "bob", time.Minute)
		_, _ = set.Renew(w.ctx, "alice", 0)
		_, _ = p.OwnedLock("a").Get(w.ctx)
		_, _ = p.OwnedLock("c").ForceRelease(w.ctx)
		_ = set.Release(w.ctx, "alice")
		p.inject("read", always, failWith(errRefused))
		_ = p.OwnedLock("b").Release(w.ctx, "alice")
		w.mustSucceed(p.Close())

		var calls []string
		for _, e := range events.of(observe.OwnedCall) {
			calls = append(calls, fmt.Sprintf("%s %s %s %d %s", e.Operation, e.Owner, e.Lock, e.Count, e.Reason))
			wantEqual(w, "there is an error for each reason", e.Err != nil, e.Reason != "")
			wantEqual(w, "the error can lead to the data", errors.As(e.Err, new(*owned.HeldError)), false)
		}
		wantEqual(w, "the calls", strings.Join(calls, "\n"), strings.Join([]string{
			"acquire alice a 3 ", "acquire bob a 3 contended", "renew alice a 3 ", "renew bob a 3 missing",
			"renew alice a 3 invalid", "release alice c 1 ", "release alice a 3 missing", "release alice b 1 outage",
		}, "\n"))
		wantEqual(w, "the duration of the wait", events.of(observe.OwnedCall)[1].Took, time.Second)

		for _, kind := range []observe.Kind{observe.Waiting, observe.Acquired, observe.NotAcquired, observe.Released} {
			wantEqual(w, "events of the kind "+string(kind), len(events.of(kind)), 0)
		}
	})
}
