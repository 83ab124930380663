package virtual_test

// These tests are about package schedule, one rule at a time. ticks_test.go mixes the faults at random.

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/schedule"
	"github.com/redlatch/redlatch/tests/sim"
)

const (
	jobName = "job"
	jobHold = time.Minute
)

func (p *process) claim(minHold time.Duration) (*redlatch.Lease, error) {
	return schedule.Claim(p.w.ctx, p.Mutex(jobName), minHold)
}

// win claims a run, and returns once the process has announced that.
func (p *process) win(minHold time.Duration) *redlatch.Lease {
	p.w.Helper()
	lease, err := p.claim(minHold)
	p.w.mustSucceed(err)
	time.Sleep(fewRoundTrips)
	return lease
}

// wantNoRun calls Once, which must not call the job.
func (p *process) wantNoRun(minHold time.Duration) (took time.Duration, err error) {
	took = timed(func() {
		err = schedule.Once(p.w.ctx, p.Mutex(jobName), minHold, func(context.Context) error {
			p.w.Error("the job has run")
			return nil
		})
	})
	return took, err
}

func TestLoserStopsAtOnceDuringAndAfterTheJob(t *testing.T) {
	runOn1And3(t, func(w *world) {
		wantLoss := func(when string) {
			took, err := w.newProcess().wantNoRun(jobHold)
			w.wantNoError(err)
			wantBetween(w, "a loser's wait "+when, took, 0, fewRoundTrips)

			_, err = w.newProcess().claim(jobHold)
			w.wantError(err, redlatch.ErrNotAcquired)
		}

		lease := w.newProcess().win(jobHold)
		wantLoss("during the job")
		w.release(lease)
		time.Sleep(jobHold/2 - time.Second)
		wantLoss("after the job")
	})
}

func TestLoserStopsForAWinnerThatWasNeverAnnounced(t *testing.T) {
	run(t, 1, func(w *world) {
		winner := w.newProcess()
		winner.inject("announce", always, failWith(errRefused))
		w.release(winner.win(jobHold))

		took, err := w.newProcess().wantNoRun(jobHold)
		w.wantNoError(err)
		wantBetween(w, "the loser's wait", took, 0, fewRoundTrips)
	})
}

// A rival's grant is on the third node, so the winner needs both of the others.
func TestWinnerAnnouncesItselfUntilAMajorityKnows(t *testing.T) {
	run(t, 3, func(w *world) {
		winner := w.newProcess()
		w.nodes[2].do("SET", jobName, "rival", "PX", "5000")
		winner.conns[1].inject("announce", once, failWith(errRefused))
		lease := winner.win(jobHold)
		time.Sleep(time.Second)

		took, err := w.newProcess().wantNoRun(jobHold)
		w.wantNoError(err)
		wantBetween(w, "the loser's wait", took, 0, time.Second)
		wantEqual(w, "announcements", winner.conns[1].calls("announce"), 2)
		w.release(lease)
	})
}

func TestLateAnnouncementDoesNotHideTheNextWinner(t *testing.T) {
	run(t, 1, func(w *world) {
		previous := w.newProcess()
		w.release(previous.win(jobHold))
		time.Sleep(jobHold)
		lease := w.newProcess().win(jobHold)
		w.replay(previous.sentCalls("announce"))

		_, err := w.newProcess().claim(jobHold)
		w.wantError(err, redlatch.ErrNotAcquired)
		w.release(lease)
	})
}

// The node runs the release late, and so keeps the lock for longer than the winner has announced.
func TestClaimWaitsOutAHoldThatALateReleaseHasProlonged(t *testing.T) {
	run(t, 1, func(w *world) {
		const minHold, delay = 10 * time.Second, 2 * time.Second
		previous := w.newProcess()
		previous.inject("release", always, delayRequest(delay))
		start := time.Now()
		w.release(previous.win(minHold))
		time.Sleep(minHold - time.Since(start))

		took := timed(func() { w.release(w.newProcess().win(minHold)) })
		wantBetween(w, "the wait", took, delay, 2*delay+time.Second)
	})
}

// A loser that kept trying would repeat the run if the nodes then lost their data.
func TestLoserStopsAfterAnOutageWhateverTheExpiry(t *testing.T) {
	for name, winnersExpiry := range map[string]time.Duration{"short": 10 * time.Second, "long": jobHold * 3 / 2} {
		runNamedOn1And3(t, name, func(w *world) {
			const outage = 2 * time.Second
			winner, loser := w.newProcessWith(redlatch.Options{Expiry: winnersExpiry}), w.newProcess()
			winner.inject("announce", once, replyWith(sim.ReplyError("LOADING Redis is loading the dataset in memory")))
			lease := winner.win(jobHold)
			time.AfterFunc(outage, loser.inject(anyScript, always, failWith(errRefused)))

			took, err := loser.wantNoRun(jobHold)
			w.wantNoError(err)
			wantBetween(w, "the loser's wait", took, outage, outage+1100*ms)
			w.release(lease)
		})
	}
}

func TestLoserStopsInItsGracePeriod(t *testing.T) {
	runOn1And3(t, func(w *world) {
		loser := w.newOldProcess(redlatch.Options{})
		w.wantFree(loser.mutex())
		w.restartAll(sim.KeepAll)
		lease := w.newProcess().win(jobHold) // a new process has no grace period

		took, err := loser.wantNoRun(jobHold)
		w.wantNoError(err)
		wantBetween(w, "the loser's wait", took, 0, 2*fewRoundTrips)
		w.wantGracePeriod(loser.mutex())
		w.release(lease)
	})
}

// The stray grant follows a real run, whose record is still there. Its TTL looks like that of a minimum hold.
func TestClaimWaitsOutAStrayGrant(t *testing.T) {
	runOn1And3(t, func(w *world) {
		const strayLife = 8 * time.Second
		w.release(w.newProcess().win(jobHold))
		time.Sleep(jobHold)
		stray := w.lock(w.newProcessWith(redlatch.Options{Expiry: jobHold}).Mutex(jobName))
		time.AfterFunc(strayLife, func() { w.release(stray) })

		due := time.Now()
		w.release(w.newProcess().win(jobHold))
		wantBetween(w, "the wait", time.Since(due), strayLife, strayLife+1100*ms)

		holdEnd := time.Since(due) + w.nodes[0].ttl(jobName)
		wantBetween(w, "the end of the hold", holdEnd, jobHold-fewRoundTrips, jobHold+fewRoundTrips)
	})
}

func TestClaimWaitsOutThePreviousHold(t *testing.T) {
	for name, endRun := range map[string]func(*process, *redlatch.Lease){
		"released": func(p *process, lease *redlatch.Lease) { p.w.release(lease) },
		"crashed":  func(p *process, _ *redlatch.Lease) { p.kill() },
	} {
		runNamedOn1And3(t, name, func(w *world) {
			const holdLeft = jobHold/2 - 2*time.Second
			late := w.newProcess()
			endRun(late, late.win(jobHold))
			time.Sleep(jobHold - holdLeft)

			took := timed(func() { w.release(w.newProcess().win(jobHold)) })
			wantBetween(w, "the wait", took, holdLeft-fewRoundTrips, holdLeft+1100*ms)
		})
	}
}

// A node that was hung runs the previous release late, and so starts that hold anew.
func TestClaimIgnoresAHoldOnAMinority(t *testing.T) {
	run(t, 3, func(w *world) {
		const splitVote = 2 * time.Second
		w.nodes[0].do("SET", jobName, "released:previous", "PX", "60000")
		w.nodes[1].do("SET", jobName, "rival", "PX", "2000")

		took := timed(func() { w.release(w.newProcess().win(jobHold)) })
		wantBetween(w, "the wait", took, splitVote, splitVote+2*time.Second)
	})
}

func TestClaimWaitsForThePreviousRunOnlyAfterAnOutage(t *testing.T) {
	runOn1And3(t, func(w *world) {
		previous := w.newProcess().win(jobHold)
		time.Sleep(jobHold)

		took, err := w.newProcess().wantNoRun(jobHold)
		w.wantError(err, redlatch.ErrNotRun, context.DeadlineExceeded)
		w.wantMessage(err, "previous run", `held by "process-0"`)
		wantBetween(w, "the wait", took, 0, fewRoundTrips)

		late := w.newProcess()
		time.AfterFunc(time.Second, late.inject(anyScript, always, failWith(errRefused)))
		took, err = late.wantNoRun(jobHold)
		w.wantMessage(err, "previous run")
		wantBetween(w, "the wait after an outage", took, 5*time.Second, 7100*ms)

		// The release of the previous run can be the last to get through after an outage.
		next := w.newProcess()
		time.AfterFunc(10*time.Second, next.inject(anyScript, always, failWith(errRefused)))
		time.AfterFunc(13*time.Second, func() { w.release(previous) })
		w.release(next.win(jobHold))
	})
}

func TestOnceReportsARunThatItGivesUp(t *testing.T) {
	wantGivenUp := func(w *world, causes ...error) {
		took, err := w.newProcess().wantNoRun(jobHold)
		w.wantError(err, append(causes, redlatch.ErrNotRun, context.DeadlineExceeded)...)
		wantBetween(w, "the wait", took, jobHold/2, jobHold/2+fewRoundTrips)
	}

	runNamedOn1And3(t, "nodes down", func(w *world) {
		w.eachNode(nodeFailures["crashed"])
		wantGivenUp(w, errNode)
	})
	runNamedOn1And3(t, "nodes hung", func(w *world) {
		w.eachNode(nodeFailures["hung"])
		wantGivenUp(w, errNode, redlatch.ErrNoReply)
	})
	runNamed(t, "one node down, and a leftover on another", 3, func(w *world) {
		w.nodes[0].Crash(sim.KeepAll)
		w.nodes[1].do("SET", jobName, "released:previous", "PX", "60000")

		_, err := w.newProcess().wantNoRun(jobHold) // it names the failed node only if the deadline cuts an attempt short
		w.wantMessage(err, "gave up on this run")
	})
	runNamedOn1And3(t, "a holder that is no winner", func(w *world) {
		lease := w.lock(w.newProcess().Mutex(jobName))
		wantGivenUp(w)
		w.release(lease)
	})
}

// A pausedContext lets a test pause a process when it uses its context. Timers are never late in virtual time.
type pausedContext struct {
	context.Context
	pause func()
}

func (c pausedContext) Value(key any) any {
	c.pause()
	return c.Context.Value(key)
}

func TestClaimRefusesAGrantAfterItsDeadline(t *testing.T) {
	run(t, 1, func(w *world) {
		const minHold = 10 * time.Second
		var wasPaused atomic.Bool
		ctx := pausedContext{w.ctx, func() {
			if w.nodes[0].exists(jobName) && !wasPaused.Swap(true) {
				time.Sleep(minHold/2 + ms)
			}
		}}

		_, err := schedule.Claim(ctx, w.newProcess().Mutex(jobName), minHold)
		w.wantError(err, context.DeadlineExceeded)
		w.wantMessage(err, "granted too late")
		w.wantFree(w.newProcess().Mutex(jobName))
	})
}

func TestClaimTriesAgainIfItsHoldFails(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		time.AfterFunc(2*timeout, p.inject("extend", always, failWith(errRefused)))
		w.release(p.win(jobHold))
		wantBetween(w, "the rest of the hold", w.nodes[0].ttl(jobName), expiry, jobHold-2*timeout)
	})
}

func TestClaimTriesAgainIfTheNodeForgetsItsGrant(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		p.inject("extend", once, before(w.nodes[0].restartEmpty))
		took := timed(func() { w.release(p.win(jobHold)) })
		wantBetween(w, "the wait, with the grace period", took, time.Second, jobHold/2)
	})
}

func TestOnceReturnsTheErrorOfItsJob(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		inner := w.lock(w.newProcess().mutex())
		err := schedule.Once(w.ctx, p.Mutex(jobName), jobHold, func(context.Context) error {
			return w.tryLockError(p.mutex())
		})
		w.wantError(err, redlatch.ErrNotAcquired)
		w.release(inner)
	})
}

func TestClaimFailsAtOnceIfWaitingCannotHelp(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		took := timed(func() {
			for _, minHold := range []time.Duration{-time.Second, 0, 499 * ms, 366 * 24 * time.Hour} {
				_, err := p.claim(minHold)
				w.wantError(err, redlatch.ErrInvalid)
			}
			_, err := schedule.Claim(w.ctx, nil, jobHold)
			w.wantError(err, redlatch.ErrInvalid)

			_, err = schedule.Claim(w.canceled(), p.Mutex(jobName), jobHold)
			w.wantError(err, context.Canceled)

			w.startTrouble(sim.Unauthorized)
			_, err = p.claim(jobHold)
			w.wantError(err, errNode)
		})
		wantBetween(w, "the time for all", took, 0, fewRoundTrips)
	})
}
