package virtual_test

// These tests are about how long a process passes a lock between its goroutines.

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/tuning"
)

const (
	shortTurn = tuning.MinCohortDuration
	longTurn  = tuning.MaxCohortDuration
	longWait  = 4 * longTurn // more than enough to earn a long turn
	shortHold = 7 * ms       // too long for a turn to run out of tokens
)

// runCohorts runs test for each kind of lock that is passed on, with each adapter, on one node and on three. p has
// DisableLossChecks, so it sends no checks other than those of its cohorts.
func runCohorts(t *testing.T, test func(w *world, k kind, p *process)) {
	for name, adapt := range adapters {
		t.Run(name, func(t *testing.T) {
			runKinds(t, []kind{mutex, writer}, func(w *world, k kind) {
				w.checksTokens = true
				test(w, k, w.newProcessOn(adapt, withoutChecks))
			}, 1, 3)
		})
	}
}

// A backlog is more callers in one process than a turn can serve. They do nothing until the test takes their leases.
type backlog struct {
	p      *process
	leases chan *redlatch.Lease
}

// newBacklog returns when the process has joined the queues.
func (p *process) newBacklog(l redlatch.Locker) backlog {
	b := backlog{p, make(chan *redlatch.Lease, 2*tuning.MaxCohortSize)}
	for range cap(b.leases) {
		go func() {
			if lease, err := p.w.checked(l).Lock(p.w.ctx); err == nil {
				b.leases <- lease
			}
		}()
	}
	time.Sleep(2 * fewRoundTrips)
	return b
}

// newBacklogAfter returns a backlog that has waited that long for another process, which has just released the lock.
func (p *process) newBacklogAfter(wait time.Duration, k kind) backlog {
	blocker := p.w.lock(k.rival(p.w.newProcess()))
	waited := time.After(wait)
	b := p.newBacklog(k.lock(p))
	<-waited
	p.w.wantNoError(blocker.Release(p.w.ctx))
	return b
}

// serve holds the next lease for the given time, and reports whether it was passed on, which takes no round trip.
func (b backlog) serve(hold time.Duration) (passedOn bool) {
	lease, w := <-b.leases, b.p.w
	time.Sleep(hold)
	return timed(func() { w.wantNoError(lease.Release(w.ctx)) }) == 0
}

// wantTurn serves short holds until the lock is released on the nodes, and checks how long they took together.
func (b backlog) wantTurn(low, high time.Duration) {
	b.p.w.Helper()
	turn := shortHold
	for b.serve(shortHold) {
		turn += shortHold
	}
	wantBetween(b.p.w, "the turn", turn, low, high+shortHold)
}

func TestCohortLastsHalfOfTheWait(t *testing.T) {
	runCohorts(t, func(_ *world, k kind, p *process) {
		const wait, pollDelay = 600 * ms, 150 * ms
		p.newBacklogAfter(wait, k).wantTurn(wait/2-fewRoundTrips, (wait+pollDelay)/2)
	})
}

func TestCohortHasAnUpperAndALowerBound(t *testing.T) {
	runCohorts(t, func(w *world, k kind, p *process) {
		b := p.newBacklogAfter(longWait, k)
		b.wantTurn(longTurn, longTurn)
		checks := p.calls("check")
		wantBetween(w, "checks per node", checks/len(w.nodes), 9, 11)

		b.wantTurn(shortTurn, shortTurn)
		wantEqual(w, "checks during a short turn", p.calls("check")-checks, 0)
	})
}

func TestLongestCohortIsDividedByTheWaitersThatWereAhead(t *testing.T) {
	for name, tt := range map[string]struct {
		ahead int
		turn  time.Duration
	}{
		"few":  {4, longTurn / 4},
		"many": {14, shortTurn},
	} {
		t.Run(name, func(t *testing.T) {
			runCohorts(t, func(w *world, k kind, p *process) {
				blocker := w.lock(k.rival(w.newProcess()))
				ahead := w.waitInNewProcesses(tt.ahead, k.rival, redlatch.Options{})
				b := p.newBacklog(k.lock(p))
				time.Sleep(longWait)

				w.release(blocker)
				for _, wt := range ahead {
					w.wantNoError(wt.granted(fewRoundTrips).Release(w.ctx))
				}
				b.wantTurn(tt.turn, tt.turn)
			})
		})
	}
}

func TestLongHoldEndsACohort(t *testing.T) {
	runCohorts(t, func(w *world, k kind, p *process) {
		b := p.newBacklogAfter(longWait, k)
		for range 3 {
			wantEqual(w, "passed on after a shorter hold", b.serve(shortTurn-ms), true)
		}
		wantEqual(w, "passed on after a long hold", b.serve(shortTurn), false)
	})
}

func TestWaitingForItsOwnCohortEarnsNoLongerTurn(t *testing.T) {
	runCohorts(t, func(w *world, k kind, p *process) {
		b := p.newBacklogAfter(longWait, k)
		lease := <-b.leases
		time.Sleep(longWait)
		wantEqual(w, "entries in the queue", len(w.nodes[0].queue(k)), 1)
		wantEqual(w, "checks during a long hold", p.calls("check"), 0)

		w.wantNoError(lease.Release(w.ctx))
		b.wantTurn(shortTurn, 2*shortTurn) // the wait for the next poll does count
	})
}

func TestLongCohortEndsSoonAfterTheNodesLoseTheLock(t *testing.T) {
	for _, hold := range []time.Duration{shortHold, shortTurn - 5*ms} {
		t.Run(hold.String(), func(t *testing.T) {
			runCohorts(t, func(w *world, k kind, p *process) {
				b := p.newBacklogAfter(longWait, k)
				for p.calls("check") == 0 {
					if !b.serve(hold) {
						w.Fatal("the turn has ended without a check")
					}
				}
				w.doAll("DEL", k.holdersKey)

				var err error
				took := timed(func() {
					for start := time.Now(); err == nil && time.Since(start) < longTurn; {
						lease := <-b.leases
						select {
						case <-lease.Lost():
						case <-time.After(hold):
						}
						err = lease.Release(w.ctx)
					}
				})
				w.wantError(err, redlatch.ErrLost)
				wantBetween(w, "time until the loss", took, 0, shortTurn+fewRoundTrips)
			})
		})
	}
}

func TestPermitsAndFixedTTLsEarnNoLongerTurn(t *testing.T) {
	fixedTTL := mutex
	fixedTTL.lock = func(p *process) redlatch.Locker { return p.w.withTTL(p.mutex(), expiry) }
	runKinds(t, []kind{permit, fixedTTL}, func(w *world, k kind) {
		wantEqual(w, "passed on", w.newProcess().newBacklogAfter(longWait, k).serve(shortHold), false)
	}, 1)
}

func TestShortRequestsAreServedBesideABatchJob(t *testing.T) {
	runCohorts(t, func(w *world, k kind, p *process) {
		var wg sync.WaitGroup
		var job contest
		wg.Go(func() { job = w.contend(10*time.Second, 500*ms, k.rival(w.newProcess())) })

		for range 200 {
			time.Sleep(50 * ms)
			wg.Go(func() {
				work := func(context.Context) error { time.Sleep(10 * ms); return nil }
				w.wantNoError(redlatch.Do(w.ctx, redlatch.Within(w.checked(k.lock(p)), time.Second), work))
			})
		}
		wg.Wait()
		wantBetween(w, "grants to the job", job.total, 13, 17)
	})
}
