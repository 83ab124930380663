package service

import (
	"context"
	"errors"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/owned"
	"github.com/redlatch/redlatch/tests/checker"
)

// TTL is the TTL of the locks FixedTTL and Owned.
const TTL = time.Minute

// How long things take, in units of Config.Step. With a Step of 2 s, the work under the fixed TTL outlasts the
// default Expiry, the minimum hold time outlasts TTL, and a pipeline outlasts them all.
const (
	HoldSteps     = 45 // the minimum hold time
	fixedTTLSteps = 25 // the work under the fixed TTL
	pipelineSteps = 90 // the work under the owned lock
	renewalSteps  = 5  // the time between its renewals
	overlapSteps  = 5  // the time for which a deployment runs a new process beside the one that it replaces
)

// Each holder takes more than half of the permits, so that it excludes the others.
const (
	permitLimit  = 3
	permitWeight = 2
)

// Locker returns the named lock, without a fixed TTL or a hold time. For Owned, that is its mutex.
func Locker(locks *redlatch.Provider, name string) redlatch.Locker {
	if name == Permits {
		return locks.Semaphore(name, permitLimit).LockerN(permitWeight)
	}
	return locks.Mutex(name)
}

func (s *Service) startProcess(locks *redlatch.Provider) {
	step := s.config.Step
	fixed := locks.Mutex(FixedTTL).With(redlatch.LockOptions{TTL: TTL})
	scheduled := redlatch.HoldAtLeast(locks.Mutex(MinimumHold), HoldSteps*step)

	stopJobs := startAll(
		func(ctx context.Context) { s.campaign(ctx, locks) },
		s.job(Busy, Locker(locks, Busy).Lock, step),
		s.job(FixedTTL, fixed.Lock, fixedTTLSteps*step),
		s.job(MinimumHold, scheduled.TryLock, step),
		s.job(Permits, Locker(locks, Permits).Lock, step),
	)
	stop := func() {
		stopJobs()
		_ = locks.Close() // a release that fails shows as a gap
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.processes = append(s.processes, &process{locks, stop})
}

func (s *Service) campaign(ctx context.Context, locks *redlatch.Provider) {
	err := election.Run(ctx, locks.Mutex(Leader), func(term context.Context, lease *redlatch.Lease) error {
		end := s.recordGrant(Leader, time.Now(), lease.Token())
		<-term.Done()
		end(lease.ValidUntil())
		if cause := context.Cause(term); errors.Is(cause, redlatch.ErrLost) {
			s.recordError(Leader, cause)
		}
		return nil
	})
	s.recordError(Leader, err)
}

// job returns a loop that calls acquire, and then works for the given time.
func (s *Service) job(
	name string, acquire func(context.Context) (*redlatch.Lease, error), workTime time.Duration,
) func(context.Context) {
	return s.repeat(name, func(ctx context.Context) error {
		requested := time.Now()
		lease, err := acquire(ctx)
		if err != nil {
			return err
		}
		return lease.Run(context.WithoutCancel(ctx), func(held context.Context) error {
			end := s.recordGrant(name, requested, lease.Token())
			select {
			case <-time.After(workTime):
			case <-held.Done():
			case <-ctx.Done():
			}
			end(lease.ValidUntil())
			return nil
		})
	})
}

// repeat returns a loop that calls round unless the lock is suspended, and records its errors.
func (s *Service) repeat(name string, round func(context.Context) error) func(context.Context) {
	return func(ctx context.Context) {
		for backoff.Sleep(ctx, s.config.Step/4) {
			var mayBegin bool
			s.update(name, func(r *record) {
				if mayBegin = !r.isSuspended; mayBegin {
					r.calls++
				}
			})
			if mayBegin {
				s.recordError(name, round(ctx))
				s.update(name, func(r *record) { r.calls-- })
			}
		}
	}
}

func (s *Service) startPipelines() (stop func()) {
	pipeline := func(owner string) func(context.Context) {
		return s.repeat(Owned, func(ctx context.Context) error { return s.runPipeline(ctx, owner) })
	}
	return startAll(pipeline("pipeline-1"), pipeline("pipeline-2"))
}

// runPipeline waits for the owned lock, renews it while it works, and releases it.
func (s *Service) runPipeline(ctx context.Context, owner string) error {
	requested := time.Now()
	var current owned.Record
	err := s.callOwned(ctx, func(lock *redlatch.OwnedLock) (err error) {
		current, err = lock.Acquire(ctx, owner, TTL, nil)
		if held, ok := errors.AsType[*owned.HeldError](err); ok && held.SameOwner {
			current, err = lock.Renew(ctx, owner, TTL)
		}
		return err
	})
	if err != nil {
		return err
	}
	end := s.recordGrant(Owned, requested, current.Token)

	for range pipelineSteps / renewalSteps {
		if !backoff.Sleep(ctx, renewalSteps*s.config.Step) || s.isSuspended(Owned) {
			break
		}
		err := s.callOwned(ctx, func(lock *redlatch.OwnedLock) error {
			renewed, err := lock.Renew(ctx, owner, TTL)
			if err == nil {
				current = renewed
			}
			return err
		})
		if err != nil && ctx.Err() == nil {
			end(current.ValidUntil)
			return errors.Join(redlatch.ErrLost, err)
		}
	}

	end(current.ValidUntil)
	tries := 0
	err = s.callOwned(ctx, func(lock *redlatch.OwnedLock) error {
		tries++
		return lock.Release(ctx, owner)
	})

	wasNotHeld := errors.Is(err, owned.ErrNotLocked) || errors.Is(err, redlatch.ErrNotAcquired)
	switch {
	case wasNotHeld && tries > 1:
		return nil // an earlier try failed after it had released the lock
	case wasNotHeld:
		return errors.Join(redlatch.ErrLost, err)
	default:
		return err
	}
}

// callOwned calls f through the newest process, as a load balancer would. It tries again if that process shuts down
// or its nodes fail.
func (s *Service) callOwned(ctx context.Context, f func(*redlatch.OwnedLock) error) error {
	for {
		err := redlatch.ErrClosed
		if p := s.newestProcess(); p != nil {
			err = f(p.locks.OwnedLock(Owned))
		}
		if !errors.Is(err, redlatch.ErrClosed) && !isTemporary(err) {
			return err
		}
		s.recordError(Owned, err)
		if !backoff.Sleep(ctx, s.config.Step/4) {
			return ctx.Err()
		}
	}
}

// recordGrant records that the named lock is held from now until end is called, or until its last deadline.
func (s *Service) recordGrant(name string, requested time.Time, token int64) (end func(validUntil time.Time)) {
	a := checker.Acquisition{
		Name: name, Client: "the service", Kind: checker.Exclusive, Token: token,
		Requested: requested, Granted: time.Now(),
	}
	if name == MinimumHold {
		a.MinHold = HoldSteps*s.config.Step - a.Granted.Sub(requested) // it began at some time during the call
	}
	s.update(name, func(r *record) { r.grants, r.holders = r.grants+1, r.holders+1 })

	return func(validUntil time.Time) {
		a.Released, a.ValidUntil = time.Now(), validUntil
		s.update(name, func(r *record) { r.history, r.holders = append(r.history, a), r.holders-1 })
	}
}

// recordError records err, unless it is nil or comes from contention or a shutdown.
func (s *Service) recordError(name string, err error) {
	s.update(name, func(r *record) {
		switch {
		case errors.Is(err, redlatch.ErrLost):
			r.losses = append(r.losses, err)
		case err == nil, errors.Is(err, redlatch.ErrNotAcquired):
		case errors.Is(err, context.Canceled), errors.Is(err, redlatch.ErrClosed):
		default:
			r.failures = append(r.failures, err)
		}
	})
}
