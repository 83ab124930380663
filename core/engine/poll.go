package engine

import (
	"context"
	"time"

	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/random"
	"github.com/redlatch/redlatch/internal/tuning"
)

// Await blocks until another Acquire may succeed: a node has sent a wake-up, it is time to poll, or
// limit has passed, or ctx has ended. A limit of 0 means none. It reports whether a node has sent a wake-up
// since the last call.
//
// Unless postponement is nil, Await calls it whenever it is time to poll. A positive result is how much longer
// the poll can wait.
func (a *Acquisition) Await(
	ctx context.Context, limit time.Duration, postponement func() time.Duration,
) (notified bool) {
	engine := a.resource.engine
	engine.notifier.addUser()
	defer engine.notifier.removeUser()

	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}

	a.mu.Lock()
	roundTrip := time.Since(a.attemptedAt)
	a.mu.Unlock()
	delay, usual := a.pollDelay(roundTrip)
	usualAt := time.Now().Add(usual)
	poll := time.NewTimer(delay)
	defer poll.Stop()

	for {
		select {
		case <-a.wakeup:
		case <-ctx.Done():
		case <-poll.C:
			var postponeBy time.Duration
			if postponement != nil {
				postponeBy = postponement()
			}
			if isEarly := time.Now().Before(usualAt); postponeBy <= 0 && isEarly && !engine.earlyPolls.take() {
				postponeBy = time.Until(usualAt)
			}
			if postponeBy > 0 {
				delay, _ = a.pollDelay(roundTrip)
				poll.Reset(min(postponeBy, delay))
				continue
			}
		}
		return a.notified.Swap(false)
	}
}

// pollDelay returns how long the waiter should sleep if it is not woken, after an attempt that took roundTrip. A poll
// that comes sooner than usual is called early.
//
// Without notifications, a released lock stays idle until the first waiter polls. So a waiter polls sooner the nearer
// it is to the front, as in a ticket lock with proportional backoff (Mellor-Crummey and Scott, 1991). It slows down
// again while it does not advance, or the nodes are slow to reply.
func (a *Acquisition) pollDelay(roundTrip time.Duration) (delay, usual time.Duration) {
	engine, spec := a.resource.engine, a.resource.spec
	usual = random.Between(engine.opts.MinPollInterval, engine.opts.MaxPollInterval)
	if engine.notifier.isLive() {
		return usual, usual
	}
	usual = min(usual, backoff.Jitter(tuning.UnsubscribedPollInterval))

	handOver := max(tuning.MinPolledHandOver, tuning.RoundTripsPerHandOver*roundTrip)
	servedAtOnce := min(max(spec.Capacity, 1), tuning.MaxServedAtOnce)
	if spec.HasReaders { // even a writer may be waiting behind readers
		servedAtOnce = tuning.MaxServedAtOnce
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	untilTurn := handOver * time.Duration(a.bestPosition) / time.Duration(servedAtOnce)
	untilTurn = max(untilTurn, time.Since(a.advancedAt)/tuning.StalledPollDivisor)
	sooner := max(random.Between(untilTurn/2, untilTurn), handOver, engine.opts.MinPollInterval)
	return min(usual, sooner), usual
}
