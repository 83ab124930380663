package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/internal/backoff"
)

// A worker is a goroutine that performs one random operation after another.
type worker struct {
	*Workload
	client *Client
	index  int // within the client
	name   string
	rng    *rand.Rand
}

func (w *worker) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

// uses decides whether to use a feature this time. It normally does so one time in n.
func (w *worker) uses(f Features, n int) bool {
	phase := w.phase.Load()
	if phase.Emphasis&f != 0 {
		n = max(n/8, 2)
	}
	return phase.has(f) && w.oneIn(n)
}

func (w *worker) upTo(d time.Duration) time.Duration { return w.between(0, d) }

func (w *worker) between(low, high time.Duration) time.Duration {
	return low + time.Duration(w.rng.Int64N(int64(high-low)+1))
}

func (w *worker) run(ctx context.Context) {
	for ctx.Err() == nil {
		phase := w.phase.Load()
		phaseCtx, cancel := untilEither(ctx, phase.ctx)
		if phase.HotLock && w.index > 0 {
			<-phaseCtx.Done()
		}
		if backoff.Sleep(phaseCtx, w.upTo(phase.MaxPause)) && phaseCtx.Err() == nil {
			w.performOperation(ctx, phaseCtx, phase)
		}
		cancel()
	}
}

// untilEither returns a child of ctx that also ends with other.
func untilEither(ctx, other context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(other, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// performOperation performs one operation. Those that could disturb the next phase end with phaseCtx.
func (w *worker) performOperation(ctx, phaseCtx context.Context, phase *activePhase) {
	switch {
	case w.uses(Restarts, 60):
		w.restart(phaseCtx)
	case w.uses(Revocations, 30):
		w.interfere(phaseCtx)
	case w.uses(Elections, 30):
		w.lead(phaseCtx)
	case w.uses(LockAll, 20):
		w.lockAll(phaseCtx)
	case w.uses(OwnedLocks, 12):
		w.useOwnedLock(phaseCtx)
	case phase.HotSemaphore && !w.client.NoSemaphores:
		w.lockOne(ctx, w.newLock(w.client.provider.Load(), permits, 0))
	case phase.HotLock && !w.oneIn(6):
		w.lockOne(ctx, w.newLock(w.client.provider.Load(), mutex, 0))
	default:
		w.lockOne(ctx, w.randomLock(w.randomKind()))
	}
}

// lockOne acquires, holds and releases a single lock.
func (w *worker) lockOne(ctx context.Context, l lock) {
	waitCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	c := w.newCall(waitCtx, "Lock "+l.template.Name, l.provider)

	locker := l.Locker
	if w.uses(Timeouts, 3) {
		timeout := w.randomTimeout()
		c.deadline = time.Now().Add(timeout)
		if w.oneIn(2) {
			locker = redlatch.Within(locker, timeout)
		} else {
			defer time.AfterFunc(timeout, cancel).Stop()
		}
	}

	a := w.begin(l)
	if w.oneIn(4) {
		w.do(ctx, c, locker, a)
		return
	}

	acquire := locker.Lock
	if c.waits = !w.oneIn(4); !c.waits {
		acquire, c.deadline = l.TryLock, time.Time{}
	}
	lease, err := acquire(waitCtx)
	if !c.checkAcquired(err, a) {
		return
	}

	h := w.beginHold(lease, nil, a)
	h.canExpire = l.fixedTTL
	if h.work(ctx) {
		h.release()
	}
}

// randomTimeout returns a timeout that may be shorter than a round trip or longer than a lease.
func (w *worker) randomTimeout() time.Duration {
	longest := w.config.MaxTTL()
	if w.oneIn(4) {
		longest /= 100
	}
	return w.between(1, longest)
}

// withRandomTimeout runs step, sometimes with a timeout that leaves its call in flight while the worker goes on.
// The outcome of such a call is unknown, so this happens only in phases in which calls may fail anyway.
func (w *worker) withRandomTimeout(ctx context.Context, step func(context.Context)) {
	if !w.phase.Load().NodesWork && w.uses(Timeouts, 6) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, w.upTo(w.config.Options.Expiry/200))
		defer cancel()
	}
	step(ctx)
}

var errWorkFailed = errors.New("the work failed")

// do is the part of lockOne that uses redlatch.Do.
func (w *worker) do(ctx context.Context, c *call, locker redlatch.Locker, a *acquisition) {
	var workErr error
	if w.oneIn(2) {
		workErr = errWorkFailed
	}

	var h *hold
	c.waits = true
	recorder := &leaseRecorder{Locker: locker}
	err := redlatch.Do(c.ctx, recorder, func(fnCtx context.Context) error {
		defer c.provider.trackWork()()
		c.checkAcquired(nil, a)
		h = w.beginHold(recorder.lease, fnCtx, a)
		h.work(ctx)
		return workErr
	})

	if ran := h != nil; ran == errors.Is(err, redlatch.ErrNotRun) {
		c.violated(RuleAPI, "the function ran: %t, but the error is %v", ran, err)
	}
	if h == nil {
		c.checkAcquired(err, a, redlatch.ErrLost, redlatch.ErrReleased) // the lease may end before the function starts
		return
	}

	w.count(countDo)
	h.checkReleased(err)
	addsLoss := errors.Is(err, redlatch.ErrLost) && (workErr == nil || errors.Is(err, workErr))
	if err != workErr && !addsLoss {
		c.violated(RuleAPI, "the function returned %v, but Do returned %v", workErr, err)
	}
}

// A leaseRecorder keeps the lease that Do gets from it.
type leaseRecorder struct {
	redlatch.Locker
	lease *redlatch.Lease
}

func (r *leaseRecorder) Lock(ctx context.Context) (_ *redlatch.Lease, err error) {
	r.lease, err = r.Locker.Lock(ctx)
	return r.lease, err
}

// lead stands for election, and serves at most one term.
func (w *worker) lead(ctx context.Context) {
	l := w.randomLock([]lockKind{mutex, writer}[w.rng.IntN(2)])
	candidacy, withdraw := context.WithCancel(ctx)
	defer withdraw()
	c, a := w.newCall(candidacy, "election for "+l.template.Name, l.provider), w.begin(l)

	var h *hold
	err := election.Run(candidacy, l.Locker, func(termCtx context.Context, lease *redlatch.Lease) error {
		defer c.provider.trackWork()()
		w.count(countTerms)
		h = w.beginHold(lease, termCtx, a)
		h.work(ctx)
		withdraw()
		return nil
	})

	if c.checkError(err, redlatch.ErrLost); h == nil {
		a.gaveUp()
	} else {
		h.checkEnded()
	}
}

// lockAll acquires, holds and releases locks of different kinds together.
func (w *worker) lockAll(ctx context.Context) {
	kinds := []lockKind{mutex, []lockKind{writer, reader}[w.rng.IntN(2)]}
	if !w.client.NoSemaphores && w.oneIn(2) {
		kinds = append(kinds, permits)
	}

	p := w.client.provider.Load()
	var members []*acquisition
	var lockers []redlatch.Locker
	for _, kind := range kinds {
		l := w.newLock(p, kind, w.rng.IntN(w.config.Names))
		members, lockers = append(members, w.begin(l)), append(lockers, l.Locker)
	}

	waitCtx, cancel := context.WithTimeout(ctx, 2*w.randomTimeout())
	defer cancel()
	c := w.newCall(waitCtx, "LockAll", p)
	lease, err := redlatch.LockAll(waitCtx, lockers...)
	if c.checkError(err, redlatch.ErrLost); err != nil {
		for _, a := range members {
			a.gaveUp()
		}
		return
	}

	w.count(countLockAll)
	h := w.beginHold(lease, nil, members...)
	h.work(ctx)
	h.release()
}

// interfere acts as an operator, who revokes a lease or asks for its release.
func (w *worker) interfere(ctx context.Context) {
	l := w.randomLock(w.randomKind())
	c := w.newCall(ctx, "admin call on "+l.template.Name, l.provider)
	state, err := admin.Inspect(ctx, l.Locker)
	if c.checkError(err); err != nil || len(state.Holders) == 0 {
		return
	}

	if w.oneIn(3) {
		c.checkError(admin.RequestRelease(ctx, l.Locker))
		return
	}
	holder := state.Holders[w.rng.IntN(len(state.Holders))]
	c.checkError(admin.Revoke(ctx, l.Locker, holder.ID), redlatch.ErrReleased)
}
