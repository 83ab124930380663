package virtual_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/tests/sim"
)

// A doCall is one call of Do under test.
type doCall struct {
	*world
	p      *process
	lock   redlatch.Locker
	ctx    context.Context
	cancel context.CancelFunc
}

func untilCanceled(_ *doCall, ctx context.Context) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

func succeed(*doCall, context.Context) error { return nil }

func failRelease(c *doCall) { c.p.inject("release", once, failWith(errRefused)) }

// What happened to the function.
const (
	notRun      = "not run"
	protected   = "protected throughout"
	unprotected = "not protected throughout"
)

// doOutcomes has the outcomes of Do that docs/errors.md lists.
var doOutcomes = []struct {
	name    string
	setUp   func(*doCall)
	fn      func(*doCall, context.Context) error
	outcome string
	want    []error
}{
	{name: "fn succeeds", fn: succeed, outcome: protected},
	{
		name:    "fn fails",
		fn:      func(*doCall, context.Context) error { return errWork },
		outcome: protected, want: []error{errWork},
	},
	{name: "fn succeeds and the release fails", setUp: failRelease, fn: succeed, outcome: protected},
	{
		name: "fn fails and the release fails", setUp: failRelease,
		fn:      func(*doCall, context.Context) error { return errWork },
		outcome: protected, want: []error{errWork},
	},
	{
		name:  "fn succeeds and the release is repeated",
		setUp: func(c *doCall) { c.p.inject("release", once, breakAfterRunning) },
		fn:    succeed, outcome: protected,
	},
	{
		name:    "the context ends and fn stops",
		setUp:   func(c *doCall) { c.ctx = c.withTimeout(time.Minute) },
		fn:      untilCanceled,
		outcome: protected, want: []error{context.DeadlineExceeded},
	},
	{
		name:    "the context ends and fn succeeds",
		fn:      func(c *doCall, _ context.Context) error { c.cancel(); return nil },
		outcome: protected,
	},
	{
		name: "a nested Do does not run",
		fn: func(c *doCall, ctx context.Context) error {
			c.world.lock(c.newProcess().Mutex("inner"))
			return redlatch.Do(ctx, redlatch.Within(c.p.Mutex("inner"), 0), nil)
		},
		outcome: protected, want: []error{redlatch.ErrNotAcquired},
	},
	{
		name:    "a nested Do wants the same lock",
		fn:      func(c *doCall, ctx context.Context) error { return redlatch.Do(ctx, c.lock, nil) },
		outcome: protected, want: []error{redlatch.ErrDeadlock},
	},
	{
		name:    "Close is called and fn stops",
		setUp:   func(c *doCall) { time.AfterFunc(time.Second, func() { _ = c.p.Close() }) },
		fn:      untilCanceled,
		outcome: protected, want: []error{redlatch.ErrReleased, redlatch.ErrClosed},
	},
	{
		name:    "Close is called and fn succeeds",
		fn:      func(c *doCall, _ context.Context) error { _ = c.p.Close(); return nil },
		outcome: protected,
	},

	{
		name: "Close is called and fn outlasts the lock",
		fn: func(c *doCall, _ context.Context) error {
			_ = c.p.Close()
			time.Sleep(expiry)
			return nil
		},
		outcome: unprotected, want: []error{redlatch.ErrLost},
	},
	{
		name:    "the lock is found missing at the release",
		fn:      func(c *doCall, _ context.Context) error { c.doAll("DEL", "m"); return nil },
		outcome: unprotected, want: []error{redlatch.ErrLost},
	},
	{
		name:    "the lock is found missing at the release and fn fails",
		fn:      func(c *doCall, _ context.Context) error { c.doAll("DEL", "m"); return errWork },
		outcome: unprotected, want: []error{redlatch.ErrLost, errWork},
	},
	{
		name: "the lock is found missing by an extension",
		fn: func(c *doCall, ctx context.Context) error {
			c.doAll("DEL", "m")
			return untilCanceled(c, ctx)
		},
		outcome: unprotected, want: []error{redlatch.ErrLost},
	},
	{
		name:    "no extension is confirmed",
		setUp:   func(c *doCall) { c.p.inject("extend", always, failWith(errRefused)) },
		fn:      untilCanceled,
		outcome: unprotected, want: []error{redlatch.ErrLost, errNode},
	},
	{
		name: "the lease is lost and the context has ended",
		fn: func(c *doCall, _ context.Context) error {
			c.p.machine.Step(time.Hour)
			c.cancel()
			return nil
		},
		outcome: unprotected, want: []error{redlatch.ErrLost},
	},
	{
		name: "the lease is revoked",
		fn: func(c *doCall, ctx context.Context) error {
			c.mustSucceed(admin.Revoke(c.ctx, c.lock, c.inspect(c.lock).Holders[0].ID))
			return untilCanceled(c, ctx)
		},
		outcome: unprotected, want: []error{redlatch.ErrLost, redlatch.ErrRevoked},
	},
	{
		name:    "the maximum hold time is reached",
		setUp:   func(c *doCall) { c.lock = redlatch.HoldAtMost(c.lock, time.Minute) },
		fn:      untilCanceled,
		outcome: unprotected, want: []error{redlatch.ErrLost, redlatch.ErrOverdue},
	},
	{
		name:    "the fixed TTL expires and fn succeeds",
		setUp:   func(c *doCall) { c.lock = c.withTTL(c.lock, time.Second) },
		fn:      func(*doCall, context.Context) error { time.Sleep(2 * time.Second); return nil },
		outcome: unprotected, want: []error{redlatch.ErrLost, redlatch.ErrExpired},
	},

	{
		name: "the lock is busy",
		setUp: func(c *doCall) {
			c.eachNode(func(n *node) { n.storeForeignHolder(mutex, time.Second) })
			c.lock = redlatch.Within(c.lock, 0)
		},
		outcome: notRun, want: []error{redlatch.ErrNotRun, redlatch.ErrNotAcquired},
	},
	{
		name: "the lock stays busy until the context ends",
		setUp: func(c *doCall) {
			c.eachNode(func(n *node) { n.storeForeignHolder(mutex, 2*time.Second) })
			c.ctx = c.withTimeout(time.Second)
		},
		outcome: notRun, want: []error{redlatch.ErrNotRun, redlatch.ErrNotAcquired, context.DeadlineExceeded},
	},
	{
		name:    "the context has already ended",
		setUp:   func(c *doCall) { c.cancel() },
		outcome: notRun, want: []error{redlatch.ErrNotRun, context.Canceled},
	},
	{
		name: "the context has ended because another lock was busy",
		setUp: func(c *doCall) {
			ctx, cancel := context.WithCancelCause(c.ctx)
			cancel(redlatch.ErrNotAcquired) // as an errgroup does
			c.ctx = ctx
		},
		outcome: notRun, want: []error{redlatch.ErrNotRun, context.Canceled},
	},
	{
		name:    "the nodes are down",
		setUp:   func(c *doCall) { c.eachNode(func(n *node) { n.Crash(sim.KeepAll) }) },
		outcome: notRun, want: []error{redlatch.ErrNotRun, errNode},
	},
	{
		name:    "the nodes do not reply",
		setUp:   func(c *doCall) { c.p.partition() },
		outcome: notRun, want: []error{redlatch.ErrNotRun, errNode, redlatch.ErrNoReply},
	},
	{
		name:    "the provider is closed",
		setUp:   func(c *doCall) { c.mustSucceed(c.p.Close()) },
		outcome: notRun, want: []error{redlatch.ErrNotRun, redlatch.ErrClosed},
	},
	{
		name:    "an argument is invalid",
		setUp:   func(c *doCall) { c.lock = redlatch.HoldAtMost(c.lock, -1) },
		outcome: notRun, want: []error{redlatch.ErrNotRun, redlatch.ErrInvalid},
	},
	{
		name: "the lease ends before fn starts",
		setUp: func(c *doCall) {
			c.lock = afterLock{c.lock, func(*redlatch.Lease) { c.p.machine.Step(time.Hour) }}
		},
		outcome: notRun, want: []error{redlatch.ErrNotRun, redlatch.ErrLost},
	},
}

// afterLock is a Locker that calls f before Lock returns.
type afterLock struct {
	redlatch.Locker
	f func(*redlatch.Lease)
}

func (a afterLock) Lock(ctx context.Context) (*redlatch.Lease, error) {
	lease, err := a.Locker.Lock(ctx)
	a.f(lease)
	return lease, err
}

func isLost(lease *redlatch.Lease) bool {
	return errors.Is(context.Cause(lease.Context()), redlatch.ErrLost)
}

// A doFunc has the signature of Do.
type doFunc func(ctx context.Context, l redlatch.Locker, fn func(context.Context) error) error

// Checks docs/guarantees.md#errors-say-what-happened.
func TestDoOutcomes(t *testing.T) {
	t.Run("Do", func(t *testing.T) { testOutcomes(t, redlatch.Do) })
	t.Run("DoWithLease", func(t *testing.T) {
		testOutcomes(t, func(ctx context.Context, l redlatch.Locker, fn func(context.Context) error) error {
			var acquired *redlatch.Lease
			l = afterLock{l, func(lease *redlatch.Lease) { acquired = lease }}
			return redlatch.DoWithLease(ctx, l, func(ctx context.Context, lease *redlatch.Lease) error {
				if lease != acquired {
					t.Error("fn did not get the lease that Lock returned")
				}
				return fn(ctx)
			})
		})
	})
}

func testOutcomes(t *testing.T, do doFunc) {
	for _, tt := range doOutcomes {
		runNamedOn1And3(t, tt.name, func(w *world) {
			c := &doCall{world: w, p: w.newProcess()}
			c.lock = c.p.mutex()
			c.ctx, c.cancel = context.WithCancel(w.ctx)
			defer c.cancel()
			if tt.setUp != nil {
				tt.setUp(c)
			}

			var lease *redlatch.Lease
			lock := afterLock{c.lock, func(l *redlatch.Lease) { lease = l }}

			outcome := notRun
			err := do(c.ctx, lock, func(ctx context.Context) error {
				time.Sleep(fewRoundTrips)
				outcome = unprotected
				err := tt.fn(c, ctx)

				// The library need not know yet, so ask the nodes.
				isValid := time.Now().Before(lease.ValidUntil()) && !isLost(lease)
				if isValid && w.nodes[0].exists("m") {
					outcome = protected
				}
				return err
			})

			wantEqual(w, "the outcome", outcome, tt.outcome)
			w.wantError(err, tt.want...)
			wantEqual(w, "the error wraps ErrNotRun", errors.Is(err, redlatch.ErrNotRun), outcome == notRun)
			if outcome != notRun {
				wantEqual(w, "the error wraps ErrLost",
					errors.Is(err, redlatch.ErrLost), outcome == unprotected)
			}

			w.cluster.Heal()
			time.Sleep(3 * time.Second)
			w.wantFree(w.newProcess().mutex())
		})
	}

	for name, exit := range map[string]func(){
		"fn panics":       func() { panic(errWork) },
		"fn calls Goexit": runtime.Goexit,
	} {
		runNamed(t, name, 1, func(w *world) {
			recovered := make(chan any)
			go func() {
				defer func() { recovered <- recover() }()
				_ = do(w.ctx, w.newProcess().mutex(), func(context.Context) error { exit(); return nil })
				w.Error("Do has returned")
			}()
			wantEqual(w, "the panic has reached the caller", <-recovered == errWork, name == "fn panics")
			w.wantNoKeys()
		})
	}
}

// failWhenCanceled is work that returns its context's error, as most work does.
func failWhenCanceled(ctx context.Context) error {
	<-ctx.Done()
	return errors.Join(errWork, ctx.Err())
}

func TestLossIsNotACancellation(t *testing.T) {
	for name, lose := range map[string]func(*process, *redlatch.Lease){
		"missing": func(p *process, _ *redlatch.Lease) { p.w.eachNode((*node).restartEmpty) },
		"expired": func(p *process, _ *redlatch.Lease) { p.partition() },
		"overdue": func(p *process, lease *redlatch.Lease) { p.w.mustSucceed(lease.HoldAtMost(time.Second)) },
	} {
		t.Run(name, func(t *testing.T) {
			runLeases(t, func(w *world, p *process, lease *redlatch.Lease, _ redlatch.Locker) {
				job := w.inBackground(func() error { return lease.Run(w.ctx, failWhenCanceled) })
				lose(p, lease)

				err := job.result(2 * expiry)
				wantEqual(w, "the error wraps ErrLost", errors.Is(err, redlatch.ErrLost), true)
				wantEqual(w, "the error wraps the function's", errors.Is(err, errWork), true)
				wantEqual(w, "the error is a cancellation", errors.Is(err, context.Canceled), false)
			})
		})
	}
}

func TestLossIsACancellationOnlyIfTheCallerHasCanceled(t *testing.T) {
	run(t, 1, func(w *world) {
		mutex := redlatch.HoldAtMost(w.newProcess().mutex(), time.Second)
		stopSlowly := func(ctx context.Context) error {
			defer time.Sleep(time.Minute)
			return failWhenCanceled(ctx)
		}
		loss := []error{redlatch.ErrLost, redlatch.ErrOverdue, errWork}

		ctx, cancel := context.WithCancelCause(w.ctx)
		time.AfterFunc(2*time.Second, func() { cancel(errRefused) })
		w.wantError(redlatch.Do(ctx, mutex, stopSlowly), append(loss, context.Canceled)...)

		// These contexts end too, but not because the caller has canceled them.
		w.wantError(redlatch.Do(w.withTimeout(2*time.Second), mutex, stopSlowly), loss...)
		lease := w.lock(mutex)
		w.wantError(lease.Run(lease.Context(), stopSlowly), loss...)

		// The loss may also be that of an inner lock.
		err := redlatch.Do(w.ctx, w.newProcess().Mutex("outer"), func(ctx context.Context) error {
			inner := w.lock(mutex)
			return errors.Join(failWhenCanceled(inner.Bind(ctx)), inner.Release(ctx))
		})
		w.wantError(err, loss...)
		w.wantMessage(err, errWork.Error(), "maximum hold time")
	})
}

func TestOuterRunReportsTheLossOfItsLock(t *testing.T) {
	runLeases(t, func(w *world, p *process, outer *redlatch.Lease, _ redlatch.Locker) {
		w.mustSucceed(outer.HoldAtMost(time.Second))
		err := outer.Run(w.ctx, func(ctx context.Context) error {
			err := redlatch.Do(ctx, p.Mutex("inner"), failWhenCanceled)
			w.wantError(err, errWork, context.Canceled)
			return errors.Join(err, redlatch.ErrLost) // an inner loss must not stand in for the outer one
		})
		w.wantError(err, redlatch.ErrLost, redlatch.ErrOverdue, errWork)
	})
}

func TestDoReportsAFailedReleaseToTheObserver(t *testing.T) {
	run(t, 1, func(w *world) {
		p, events := w.newObservedProcess(redlatch.Options{})
		p.inject("release", once, failWith(errRefused))
		w.mustSucceed(redlatch.Do(w.ctx, p.mutex(), func(context.Context) error { return nil }))
		w.wantError(events.only(observe.Released).Err, errNode)
	})
}

func TestDoReturnsByItsDeadlineWhenTheNodesStall(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		took := timed(func() {
			w.wantNoError(redlatch.Do(w.withTimeout(time.Second), k.lock(p), func(context.Context) error {
				time.Sleep(fewRoundTrips)
				w.eachNode((*node).Pause)
				return nil
			}))
		})
		wantEqual(w, "the time that Do took", took, time.Second)

		// Close waits for the release that Do has left running.
		time.AfterFunc(time.Second, func() { w.eachNode((*node).Resume) })
		took = timed(func() { w.wantNoError(p.Close()) })
		wantBetween(w, "the time that Close took", took, time.Second, time.Second+fewRoundTrips)
		w.wantNoKeys()
	})
}
