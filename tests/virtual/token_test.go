package virtual_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/tests/sim"
)

// token returns the last token that the node has stored, or 0.
func (n *node) token(k kind) int64 {
	text, _ := n.do("HGET", k.stateKey(), "token").(string)
	token, _ := strconv.ParseInt(text, 10, 64)
	return token
}

func (w *world) wantTokenOnMajority(k kind, token int64) {
	w.Helper()
	stored := 0
	for _, n := range w.nodes {
		if n.token(k) >= token {
			stored++
		}
	}
	if 2*stored <= len(w.nodes) {
		w.Errorf("only %d of %d nodes have stored token %d", stored, len(w.nodes), token)
	}
}

// nextToken acquires and releases l, checks that its token is higher than last, and returns it.
func (w *world) nextToken(l redlatch.Locker, last int64) int64 {
	w.Helper()
	lease := w.tryLock(l)
	token := lease.Token()
	if token <= last {
		w.Errorf("token %d follows %d", token, last)
	}
	w.release(lease)
	return token
}

// Checks docs/guarantees.md#fencing-tokens-rise.
func TestTokensRiseWhateverTheClientsClocksShow(t *testing.T) {
	runKinds(t, fencedKinds, func(w *world, k kind) {
		const twoDays = 48 * time.Hour
		var last int64
		for _, offset := range []time.Duration{0, 900 * ms, -900 * ms, 3 * time.Second, twoDays, -twoDays} {
			p := w.newProcess()
			p.machine.Step(offset)
			last = w.nextToken(k.lock(p), last)
			last = w.nextToken(k.lock(p), last)
			wantBetween(w, "the token's lead over the nodes' clocks",
				time.Until(time.UnixMicro(last)), -time.Second, time.Second)
		}
	}, 1, 3)
}

// Checks docs/guarantees.md#fencing-tokens-rise.
func TestTokensRiseAfterTheNodesHaveForgottenThem(t *testing.T) {
	runKinds(t, fencedKinds, func(w *world, k kind) {
		ahead, behind := w.newProcess(), w.newProcess()
		ahead.machine.Step(900 * ms)
		behind.machine.Step(-900 * ms)

		last := w.nextToken(k.lock(ahead), 0)
		time.Sleep(retention + time.Second)
		w.wantNoKeys()
		last = w.nextToken(k.lock(behind), last)

		w.eachNode((*node).restartEmpty)
		w.nextToken(k.lock(w.newProcess()), last)
	}, 1, 3)
}

// Only one node of the first majority has a fast clock, and the second majority does without it.
// Checks docs/guarantees.md#fencing-tokens-rise.
func TestTokenIsStoredOnAMajorityBeforeLockReturns(t *testing.T) {
	runKinds(t, []kind{mutex, writer}, func(w *world, k kind) {
		w.longestTTL = 2 * time.Hour
		w.nodes[0].Step(time.Hour)
		w.nodes[2].Crash(sim.KeepAll)

		lease, err := k.lock(w.newProcess()).Lock(w.ctx)
		w.mustSucceed(err)
		w.wantTokenOnMajority(k, lease.Token())
		w.release(lease)

		w.nodes[0].Crash(sim.KeepAll)
		w.nodes[2].Restart(0)
		time.Sleep(10 * time.Minute) // much longer than the retention, but the other clocks have not caught up
		w.nextToken(k.lock(w.newProcess()), lease.Token())
	}, 3)
}

func TestLockFailsIfItsTokenCannotBeStored(t *testing.T) {
	run(t, 3, func(w *world) {
		w.nodes[0].Step(time.Minute)
		w.nodes[2].Crash(sim.KeepAll)
		p := w.newProcess()
		p.conns[1].inject("extend", always, failWith(errRefused))

		w.wantError(w.tryLockError(p.mutex()), errNode)
		wantEqual(w, "the attempt has left a holder", w.nodes[0].exists("m"), false)
	})
}

func TestNamesThatAreUsedOnceDoNotFillTheNodes(t *testing.T) {
	runOn1And3(t, func(w *world) {
		p := w.newProcess()
		for i := range 100 {
			w.mustSucceed(redlatch.Do(w.ctx, p.Mutex(fmt.Sprint("message-", i)), doNothing))
		}
		time.Sleep(fewRoundTrips)
		w.wantNoKeys()

		for i := range 20 {
			w.nextToken(p.Mutex(fmt.Sprint("fenced-", i)), 0)
		}
		wantEqual(w, "keys for tokens that were read", len(w.nodes[0].lockKeys()), 20)
		time.Sleep(retention)
		w.wantNoKeys()
	})
}

// Checks docs/guarantees.md#fencing-tokens-rise.
func TestTokensRiseIfAClockIsSetBackWithinTheRetention(t *testing.T) {
	for _, keep := range []time.Duration{retention, time.Minute} {
		runNamedKinds(t, keep.String(), fencedKinds, func(w *world, k kind) {
			p := w.newProcessWith(redlatch.Options{TokenRetention: keep})
			last := w.nextToken(k.lock(p), 0)

			time.Sleep(keep - 100*ms)
			w.stepClocks(-keep)
			p.machine.Step(-keep)
			w.nextToken(k.lock(p), last)
		}, 1, 3)
	}
}

// The stored token has just expired when the clocks are set back. The client's clock also lags behind the nodes', so
// it proposes a low token. The nodes accept that proposal only if the lag is under a second.
// Checks docs/guarantees.md#fencing-tokens-rise.
func TestTokensRiseIfAClockIsSetBackAfterTheRetention(t *testing.T) {
	const setback = retention - time.Second
	for _, clientLag := range []time.Duration{990 * ms, 1100 * ms} {
		runNamedKinds(t, clientLag.String(), fencedKinds, func(w *world, k kind) {
			p := w.newProcess()
			last := w.nextToken(k.lock(p), 0)
			time.Sleep(retention + fewRoundTrips)
			w.wantNoKeys()

			w.stepClocks(-setback)
			p.machine.Step(-setback - clientLag)
			w.nextToken(k.lock(p), last)
		}, 1, 3)
	}
}

// Checks docs/guarantees.md#fencing-tokens-rise.
func TestUnreadHolderDoesNotEraseAnEarlierToken(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		last := w.nextToken(k.rival(p), 0)
		w.wantFree(k.lock(p))
		w.replay(p.sentCalls("release")[1:2])

		w.stepClocks(-2 * time.Second)
		w.nextToken(k.rival(p), last)
	})
}

// A node may grant the lock without a token, as in a repair, and get the holder's token from an extension. The former
// holder never read its own token, so its late release could discard the new holder's.
// Checks docs/guarantees.md#fencing-tokens-rise.
func TestLateReleaseDoesNotEraseATokenThatTheNodeDidNotIssue(t *testing.T) {
	runKinds(t, []kind{mutex, writer}, func(w *world, k kind) {
		former, n := w.newProcess(), w.nodes[0]
		former.conns[0].inject("release", always, failWith(errBroken))
		w.wantFree(w.withTTL(k.lock(former), time.Second))
		formerToken := n.token(k)

		// The other nodes grant the lock. This one is repaired when the former holder expires there.
		lease := w.tryLock(k.lock(w.newProcess()))
		w.mustSucceed(lease.Confirm(w.ctx))
		time.Sleep(time.Second + maxPoll)
		wantEqual(w, "the node has been repaired", slices.Equal(n.holders(k), w.nodes[1].holders(k)), true)
		wantEqual(w, "the token after the repair", n.token(k), formerToken)
		w.wantTokenOutlastsLateRelease(k, lease, former)
	}, 3)
}

// wantTokenOutlastsLateRelease releases lease, and then repeats the former holder's release on the first node.
func (w *world) wantTokenOutlastsLateRelease(k kind, lease *redlatch.Lease, former *process) {
	w.mustSucceed(lease.Confirm(w.ctx))
	token := lease.Token()
	w.release(lease)
	wantEqual(w, "the token after the release", w.nodes[0].token(k), token)

	w.replay(former.conns[0].sentCalls("release"))
	wantEqual(w, "the token after the late release", w.nodes[0].token(k), token)
}

// A waiter that gives up its minority joins the queues again without asking for a token. A node that has become free
// grants that request too.
func TestLateReleaseDoesNotEraseTheTokenOfAWaiterThatGaveUpItsMinority(t *testing.T) {
	runKinds(t, []kind{mutex, writer}, func(w *world, k kind) {
		former, p, n := w.newProcess(), w.newProcess(), w.nodes[0]
		former.conns[0].inject("release", always, failWith(errBroken))
		w.wantFree(w.withTTL(k.lock(former), time.Second))
		formerToken := n.token(k)
		time.Sleep(time.Second)

		// The waiter gets node 1, and gives it up. Of its requests to node 0, only the one without a token arrives.
		w.nodes[2].storeForeignHolder(k, time.Minute)
		gaveUp := false
		p.conns[0].inject("acquire", always, func(b batch) ([]any, error) {
			tokensWanted := b.calls[0].original.Args[4] // see acquire.lua
			if tokensWanted != "0" || gaveUp {
				return failWith(errBroken)(b)
			}
			gaveUp = true
			w.nodes[2].do("DEL", k.holdersKey)
			return b.send()
		})
		lease := w.lock(k.lock(p))
		wantEqual(w, "the node has granted the lock", slices.Equal(n.holders(k), w.nodes[1].holders(k)), true)
		wantEqual(w, "the token after the grant", n.token(k), formerToken)
		w.wantTokenOutlastsLateRelease(k, lease, former)
	}, 3)
}

// The first lease of the cohort reads its token, and the last one releases the lock on the nodes.
func TestTokenReadByAnyLeaseOfACohortIsKept(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		lease, second := w.holdWithWaiter(p.mutex(), p.mutex())
		last := lease.Token()
		w.release(lease)
		w.release(second.granted(noDelay))
		wantEqual(w, "releases on the node", p.calls("release"), 1)

		w.stepClocks(-2 * time.Second)
		w.nextToken(p.mutex(), last)
	})
}

// A holder whose lease has been ended for it is still at work, and may read its token later.
func TestTokenOfAnInterruptedHolderIsKept(t *testing.T) {
	for name, interrupt := range map[string]func(*process, *redlatch.Lease){
		"closed":    func(p *process, _ *redlatch.Lease) { _ = p.Close() },
		"suspended": func(p *process, _ *redlatch.Lease) { p.machine.Step(time.Hour) },
	} {
		runNamed(t, name, 1, func(w *world) {
			p := w.newProcess()
			lease := w.lock(p.mutex())
			interrupt(p, lease)
			w.awaitEnd(lease)
			_ = lease.Release(w.ctx) // before the token is read
			time.Sleep(fewRoundTrips)

			w.stepClocks(-2 * time.Second)
			w.nextToken(w.newProcess().mutex(), lease.Token())
		})
	}
}

func TestTokenOutlastsAHolderThatCrashes(t *testing.T) {
	for _, held := range []time.Duration{0, 2*expiry + time.Second} {
		runNamedKinds(t, fmt.Sprint("after ", held), fencedKinds, func(w *world, k kind) {
			p := w.newProcess()
			lease := w.lock(k.lock(p))
			time.Sleep(held)
			p.kill()

			time.Sleep(w.nodes[0].ttl(k.holdersKey) + retention - time.Second)
			w.wantTokenOnMajority(k, lease.Token())
			time.Sleep(time.Second + fewRoundTrips)
			w.wantNoKeys()
		}, 1, 3)
	}
}

// Checks docs/guarantees.md#fencing-tokens-rise.
func TestTokenAheadOfTheClockIsKeptUntilTheClockOvertakesIt(t *testing.T) {
	run(t, 1, func(w *world) {
		w.longestTTL = 2 * time.Hour
		p, crashing := w.newProcess(), w.newProcess()
		w.nextToken(p.mutex(), 0)
		w.stepClocks(-time.Hour)
		w.doAll("PEXPIRE", mutex.stateKey(), "1000") // setting the clock back has prolonged it

		last := w.lock(crashing.mutex()).Token()
		crashing.kill()
		time.Sleep(20 * time.Minute)
		last = w.nextToken(p.mutex(), last)
		time.Sleep(20 * time.Minute)
		w.nextToken(p.mutex(), last)
	})
}

// The slower nodes get the token from extend.lua, and the node that issued it is gone by the next acquisition.
func TestTokenFromAFastNodeIsKeptByTheOthers(t *testing.T) {
	run(t, 3, func(w *world) {
		w.longestTTL = 2 * time.Hour
		crashing := w.newProcess()
		w.nodes[0].Step(time.Hour)
		crashing.conns[2].setRoundTrip(fewRoundTrips)
		last := w.lock(crashing.mutex()).Token()
		crashing.kill()

		w.nodes[0].Crash(sim.KeepNone)
		time.Sleep(20 * time.Minute)
		w.nextToken(w.newProcess().mutex(), last)
	})
}

func TestExtensionRestoresAnEvictedToken(t *testing.T) {
	runKinds(t, fencedKinds, func(w *world, k kind) {
		lease := w.lock(k.lock(w.newProcess()))
		w.doAll("DEL", k.stateKey())
		time.Sleep(cadence + fewRoundTrips)
		w.wantTokenOnMajority(k, lease.Token())
		w.release(lease)
	}, 1, 3)
}

func TestOtherHoldersNeitherLowerNorShortenTheStoredToken(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		first, second := w.lock(p.permits(1, 2)), w.lock(w.withTTL(p.permits(1, 2), time.Second))
		wantBetween(w, "the token's TTL", w.nodes[0].ttl(permit.stateKey()), expiry, expiry+retention)
		w.mustSucceed(first.Confirm(w.ctx))
		wantEqual(w, "the stored token", w.nodes[0].token(permit), second.Token())
	})
}

// The node fills up between granting the lock and storing the other node's higher token.
func TestTokenIsStoredOnANodeThatHasBecomeFull(t *testing.T) {
	runKinds(t, []kind{mutex, writer}, func(w *world, k kind) {
		w.nodes[0].Step(time.Minute)
		w.nodes[2].Crash(sim.KeepAll)
		p := w.newProcess()
		p.conns[1].inject("extend", once, before(func() { w.nodes[1].StartRejecting(sim.OutOfMemory) }))

		lease := w.tryLock(k.lock(p))
		w.wantTokenOnMajority(k, lease.Token())
		w.release(lease)
	}, 3)
}

// The fast clock's tokens spread to the other nodes, which keep them until their own clocks have caught up.
func TestTokensRiseAfterAClockThatWasDaysAheadIsCorrected(t *testing.T) {
	const lead = 72 * time.Hour
	run(t, 3, func(w *world) {
		w.longestTTL = 3 * lead
		w.nodes[0].Step(lead)
		w.nodes[2].Crash(sim.KeepAll)
		last := w.nextToken(w.newProcess().mutex(), 0)

		w.nodes[0].Step(-lead)
		w.nodes[0].restartEmpty()
		time.Sleep(time.Hour)
		w.nextToken(w.newProcess().mutex(), last)
	})
}

// Above 2^53, Lua 5.1 would issue the same token again, and above 2^63 a negative one.
func TestStoredTokenThatIsOutOfRangeIsAnError(t *testing.T) {
	runKinds(t, fencedKinds, func(w *world, k kind) {
		p := w.newProcess()
		for _, token := range []string{"9007199254740991", "9223372036854775807", "1e30", "-1", "nan", "text"} {
			w.doAll("HSET", k.stateKey(), "token", token)
			w.doAll("PEXPIRE", k.stateKey(), "60000")

			w.wantNodeError(w.wait(redlatch.WaitForReady(k.lock(p))).result(noDelay), "BADTOKEN", token, k.stateKey())
			wantEqual(w, "the attempt has left a holder", w.nodes[0].exists(k.holdersKey), false)
		}
	}, 1)
}
