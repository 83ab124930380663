package virtual_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/observe"
)

// A cohort is a process whose goroutines pass the mutex to each other.
type cohort struct {
	*process
	events  *eventLog
	lease   *redlatch.Lease // the current one
	waiters []*waiter
}

// newCohort returns a cohort that has acquired the lock on every node, and can pass it on three times.
func (w *world) newCohort() *cohort {
	c := &cohort{}
	c.process, c.events = w.newObservedProcess(redlatch.Options{})
	blocker := w.lock(w.newProcess().mutex())
	for range 4 {
		c.waiters = append(c.waiters, w.wait(c.mutex()))
	}
	w.wantNoError(blocker.Release(w.ctx))
	c.lease, c.waiters = c.waiters[0].granted(fewRoundTrips), c.waiters[1:]
	time.Sleep(fewRoundTrips)
	return c
}

// release releases the current lease in the background, and returns before any time has passed.
func (c *cohort) release(ctx context.Context) *waiter {
	lease, release := c.lease, &waiter{w: c.w, done: make(chan struct{})}
	go func() {
		defer close(release.done)
		release.err = lease.Release(ctx)
	}()
	synctest.Wait()
	return release
}

// passOn is like release, and checks that the next goroutine gets the lock without waiting for the nodes.
func (c *cohort) passOn(ctx context.Context) *waiter {
	c.w.Helper()
	release := c.release(ctx)
	c.lease, c.waiters = c.waiters[0].granted(noDelay), c.waiters[1:]
	return release
}

// loseLock gives the lock to a rival, without telling the cohort.
func (c *cohort) loseLock() {
	c.w.eachNode(func(n *node) { n.storeForeignHolder(mutex, time.Second) })
}

// runCohortEndings runs test for each thing that the last holder can do while earlier ones wait for a check.
func runCohortEndings(t *testing.T, test func(w *world, c *cohort, end func())) {
	for name, end := range map[string]func(c *cohort){
		"holding": func(*cohort) {},
		"Release": func(c *cohort) {
			c.waiters[0].cancel()
			synctest.Wait()
			c.release(c.w.ctx)
		},
		"HoldAtMost": func(c *cohort) { c.w.mustSucceed(c.lease.HoldAtMost(ms)) },
		"Close":      func(c *cohort) { go c.Close() },
		"Close under Run": func(c *cohort) {
			go c.lease.Run(c.w.ctx, func(context.Context) error {
				go c.Close()
				time.Sleep(time.Second)
				return nil
			})
		},
	} {
		runNamedOn1And3(t, name, func(w *world) {
			c := w.newCohort()
			test(w, c, func() { end(c) })
		})
	}
}

// Checks docs/guarantees.md#a-loss-is-reported.
func TestReleaseThatPassesTheLockOnReportsItsLoss(t *testing.T) {
	runCohortEndings(t, func(w *world, c *cohort, end func()) {
		c.loseLock()
		c.setRoundTrip(fewRoundTrips)
		first, second := c.passOn(w.ctx), c.passOn(w.canceled())
		end()

		w.wantError(first.result(3*fewRoundTrips), redlatch.ErrLost)
		w.wantError(second.result(3*fewRoundTrips), redlatch.ErrLost)
		wantEqual(w, "the last lease has ended", c.lease.Context().Err() != nil, true)

		reported := 0
		for _, e := range c.events.of(observe.Released, observe.Lost) {
			if e.Token < c.lease.Token() && e.Kind == observe.Lost && e.Reason == observe.Missing {
				reported++
			}
		}
		wantEqual(w, "the losses that the observer has seen", reported, 2)
	})
}

func TestCheckThatTheReleaseOvertakesIsNoLoss(t *testing.T) {
	runCohortEndings(t, func(w *world, c *cohort, end func()) {
		c.inject("check", once, delayRequest(fewRoundTrips))
		first, second := c.passOn(w.ctx), c.passOn(w.ctx)
		end()
		w.wantNoError(first.result(2 * fewRoundTrips))
		w.wantNoError(second.result(2 * fewRoundTrips))
	})
}

func TestOutageDelaysAReleaseThatPassesTheLockOnLikeAnyOther(t *testing.T) {
	runCohortEndings(t, func(w *world, c *cohort, end func()) {
		w.eachNode((*node).Pause)
		first, second := c.passOn(w.ctx), c.passOn(w.ctx)
		time.Sleep(timeout - fewRoundTrips)
		w.wantWaiting(first, second)
		end()

		w.wantError(first.result(fewRoundTrips+ms), errNode, redlatch.ErrNoReply)
		w.wantError(second.result(ms), errNode, redlatch.ErrNoReply)
		w.wantError(c.events.of(observe.Released)[0].Err, errNode, redlatch.ErrNoReply)
		wantBetween(w, "the time that Close took", timed(func() { _ = c.Close() }), 0, timeout+time.Second)
	})
}

// Checks docs/guarantees.md#a-loss-is-reported.
func TestLeasesShareOnlyACheckThatStartsAfterTheyHaveEnded(t *testing.T) {
	runOn1And3(t, func(w *world) {
		c := w.newCohort()
		c.inject("check", once, delayReply(fewRoundTrips))
		first := c.passOn(w.ctx)
		time.Sleep(roundTrip)
		c.loseLock()
		second := c.passOn(w.ctx)

		w.wantNoError(first.result(2 * fewRoundTrips))
		w.wantError(second.result(fewRoundTrips), redlatch.ErrLost)
	})
}

func TestCohortRunsOneCheckAtATime(t *testing.T) {
	run(t, 1, func(w *world) {
		c := w.newCohort()
		for _, release := range []*waiter{c.passOn(w.ctx), c.passOn(w.ctx), c.passOn(w.ctx)} {
			w.wantNoError(release.result(2 * roundTrip))
		}
		wantEqual(w, "checks", c.calls("check"), 2)
	})
}

func TestCohortOutlastsItsChecks(t *testing.T) {
	runOn1And3(t, func(w *world) {
		c := w.newCohort()
		for range 3 {
			w.wantNoError(c.passOn(w.ctx).result(roundTrip))
		}
	})
}

func TestReleaseReplacesTheChecks(t *testing.T) {
	run(t, 1, func(w *world) {
		c := w.newCohort()
		c.inject("check", once, dropRequest)
		releases := []*waiter{c.passOn(w.ctx), c.passOn(w.ctx), c.passOn(w.ctx), c.release(w.ctx)}
		for _, release := range releases {
			w.wantNoError(release.result(roundTrip))
		}
		wantEqual(w, "checks", c.calls("check"), 1)
	})
}

func TestLossThatOneCheckFindsCountsForTheNext(t *testing.T) {
	run(t, 1, func(w *world) {
		c := w.newCohort()
		c.loseLock()
		c.inject("release", once, breakAfterRunning) // the second copy's refusal proves nothing
		first, second := c.passOn(w.ctx), c.passOn(w.ctx)
		w.wantError(first.result(fewRoundTrips), redlatch.ErrLost)
		w.wantError(second.result(time.Second), redlatch.ErrLost)
		time.Sleep(fewRoundTrips)
	})
}

func TestCheckJudgesRepliesAsAReleaseDoes(t *testing.T) {
	runNamed(t, "the node that would decide hangs", 3, func(w *world) {
		c := w.newCohort()
		w.nodes[0].do("DEL", "m")
		w.nodes[1].Pause()
		w.wantNoError(c.passOn(w.ctx).result(2 * claimWindow))
	})
	runNamed(t, "a majority fails", 3, func(w *world) {
		c := w.newCohort()
		c.conns[0].inject("check", always, replyWith("nonsense"))
		c.conns[1].inject("check", always, replyWith("nonsense"))
		w.wantError(c.passOn(w.ctx).result(fewRoundTrips), errNode, redlatch.ErrInvalid)
	})
	runNamed(t, "the lock is revoked", 1, func(w *world) {
		c := w.newCohort()
		w.revoke(w.newProcess().mutex())
		w.wantNoError(c.passOn(w.ctx).result(fewRoundTrips))
		w.wantEnded(c.lease, redlatch.ErrLost, redlatch.ErrRevoked)
	})
}

func TestShutdownWaitsForACheckThatOutlivesItsRelease(t *testing.T) {
	run(t, 1, func(w *world) {
		c := w.newCohort()
		c.loseLock()
		c.setRoundTrip(time.Second)
		release := c.passOn(w.canceled())
		w.mustSucceed(c.lease.HoldAtMost(ms))
		w.wantError(release.result(2*claimWindow), context.Canceled)

		w.wantNoError(c.Shutdown(w.withTimeout(timeout)))
		wantEqual(w, "the last event", c.events.of(observe.Lost)[1].Reason, observe.Missing)
	})
}

func TestCloseWaitsForACheckThatNoReleaseWaitsFor(t *testing.T) {
	run(t, 1, func(w *world) {
		c := w.newCohort()
		c.waiters[2].cancel()
		c.setRoundTrip(2 * time.Second)
		c.passOn(w.ctx)
		second := c.passOn(w.ctx)
		w.mustSucceed(c.lease.HoldAtMost(ms))
		w.wantError(second.result(timeout+ms), errNode, redlatch.ErrNoReply)
		wantBetween(w, "the time that Close took", timed(func() { w.wantNoError(c.Close()) }), time.Second, timeout)
	})
}
