package gocron

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/election"
)

// A Locker lets one of several schedulers run a job. It is a [gocron.Locker], for gocron.WithDistributedLocker.
type Locker struct {
	locks *redlatch.Provider
	least time.Duration
	tries time.Duration // how long it does where nodes do not answer
}

// NewLocker returns a locker that has a mutex for each job, by the job's name: name your jobs, or two of one
// function exclude each other. A scheduler whose clock is late by up to least does not run the job again.
//
// A job is left to others if they have the mutex. If nodes do not answer, the locker tries again for half of least, or for
// 400 ms if that is longer, and then returns a [redlatch.NodeError]. A late scheduler may do so, too, so the mutex is
// held for least and for that time, even if the job is over before: the time between two runs must be longer than both
// together. A process that dies during its job keeps the mutex for Expiry. The error is [redlatch.ErrInvalid] for a least that
// is not more than 0, or that is more than Expiry together with the time of trying: 20 s is the longest with the default Expiry.
func NewLocker(locks *redlatch.Provider, least time.Duration) (*Locker, error) {
	l := &Locker{locks, least, max(least/2, 400*time.Millisecond)}
	if least <= 0 {
		return nil, fmt.Errorf("%w: gocron: least is %v, want more than 0", redlatch.ErrInvalid, least)
	}
	if err := l.mutex("report").(interface{ Check() error }).Check(); err != nil {
		return nil, fmt.Errorf("gocron: least is %v, and a mutex is held for that and for %v of trying: %w", least, l.tries, err)
	}
	return l, nil
}

func (l *Locker) mutex(job string) redlatch.Locker {
	return redlatch.HoldAtLeast(l.locks.Mutex(job), l.least+l.tries)
}

// Lock implements [gocron.Locker].
func (l *Locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	ctx, cancel := context.WithTimeout(ctx, l.tries)
	defer cancel()
	// It waits for nodes and never for others: after a wait for others it would run the job a second time.
	lease, err := redlatch.WaitForReady(redlatch.Within(l.mutex(job), 0)).Lock(ctx)
	if err != nil {
		return nil, err
	}
	return lock{lease}, nil
}

type lock struct{ lease *redlatch.Lease }

func (l lock) Unlock(ctx context.Context) error { return l.lease.Release(ctx) }

// ErrNotLeader is what IsLeader returns where another process leads, or nobody.
var ErrNotLeader = errors.New("redlatch: this process is not the leader")

// An Elector lets the leader among several schedulers run all jobs. It is a [gocron.Elector], for
// gocron.WithDistributedElector.
type Elector struct {
	cancel context.CancelFunc
	ended  chan struct{}

	mu   sync.Mutex
	term context.Context // ends with the leadership; nil: there was none
	err  error           // why this process does not stand for election at the moment; nil: it does
}

// retryPause is how long an elector waits where [election.Run] has returned an error that needs a person.
const retryPause = 5 * time.Second

// NewElector returns an elector that stands for election, as [election.Run] does, until [Elector.Close]. If a person has
// to mend something first, such as a password, it tries again every few seconds.
func NewElector(office redlatch.Locker) *Elector {
	ctx, cancel := context.WithCancel(context.Background())
	e := &Elector{cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(e.ended)
		for {
			err := election.Run(ctx, office, e.lead)
			e.fails(err)
			if err == nil || errors.Is(err, redlatch.ErrInvalid) || errors.Is(err, redlatch.ErrClosed) {
				return
			}
			select {
			case <-time.After(retryPause):
			case <-ctx.Done():
				return
			}
			e.fails(nil)
		}
	}()
	return e
}

func (e *Elector) lead(ctx context.Context) error {
	e.mu.Lock()
	e.term = ctx
	e.mu.Unlock()
	<-ctx.Done()
	return nil
}

func (e *Elector) fails(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.err = err
}

// IsLeader implements [gocron.Elector]. The error is [ErrNotLeader], and beside it why this process cannot stand for
// election, if that is so.
func (e *Elector) IsLeader(context.Context) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.err != nil:
		return fmt.Errorf("%w: %w", ErrNotLeader, e.err)
	case e.term == nil || e.term.Err() != nil:
		return ErrNotLeader
	}
	return nil
}

// Close gives the leadership back, and returns when that is done.
func (e *Elector) Close() {
	e.cancel()
	<-e.ended
}
