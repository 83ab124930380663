package servers_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/tests/checker"
)

// A load is one provider per client, all competing for the same mutex, reader-writer lock and semaphore.
type load struct {
	cancel  context.CancelFunc
	running sync.WaitGroup
	workers []*worker
	waits   atomic.Int64 // calls that had to wait for another holder

	mu       sync.Mutex
	failures []error
}

// A worker acquires and releases one lock in a loop.
type worker struct {
	lock    redlatch.Locker
	request checker.Acquisition   // what all of its acquisitions have in common
	history []checker.Acquisition // may be read once the worker has stopped
	grants  atomic.Int64
}

// startLoad returns once every worker has held its lock. The names of the locks start with prefix.
func startLoad(t *testing.T, prefix string, clients []client, endpoints ...endpoint) *load {
	t.Helper()
	l := &load{}
	countWaits := countEvents(observe.Waiting, &l.waits)
	for _, c := range clients {
		l.addWorkers(t, c.connect(t, &redlatch.Options{Observer: countWaits}, endpoints...), c.name, prefix)
	}

	var ctx context.Context
	ctx, l.cancel = context.WithCancel(t.Context())
	t.Cleanup(l.running.Wait)
	for _, w := range l.workers {
		l.running.Go(func() { l.work(ctx, w) })
	}
	l.awaitProgress(t)
	return l
}

func (l *load) addWorkers(t *testing.T, p *redlatch.Provider, clientName, prefix string) {
	add := func(lock redlatch.Locker, request checker.Acquisition) {
		request.Name, request.Client = lock.Name(), clientName
		l.workers = append(l.workers, &worker{lock: lock, request: request})
	}

	add(p.Mutex(prefix+"/mutex"), checker.Acquisition{Kind: checker.Exclusive})
	add(p.RWMutex(prefix+"/rw"), checker.Acquisition{Kind: checker.Exclusive})
	add(p.RWMutex(prefix+"/rw").RLocker(), checker.Acquisition{Kind: checker.Shared})

	const limit = 3
	for permits := 1; permits < limit; permits++ {
		lock := p.Semaphore(prefix+"/semaphore", limit).LockerN(permits)
		add(lock, checker.Acquisition{Kind: checker.Permit, Weight: permits, Limit: limit})
	}
}

const holdTime = 10 * time.Millisecond

func (l *load) work(ctx context.Context, w *worker) {
	for ctx.Err() == nil {
		if err := w.holdOnce(ctx); err != nil && ctx.Err() == nil {
			l.mu.Lock()
			l.failures = append(l.failures, err)
			l.mu.Unlock()
			time.Sleep(holdTime)
		}
	}
}

// holdOnce acquires the lock, holds it for holdTime or until it is lost, and releases it.
func (w *worker) holdOnce(ctx context.Context) error {
	a := w.request
	a.Requested = time.Now()
	lease, err := w.lock.Lock(ctx)
	if err != nil {
		return err
	}
	a.Granted, a.Token, a.Slot = time.Now(), lease.Token(), lease.Slot()
	w.grants.Add(1)

	backoff.Sleep(lease.Context(), holdTime)

	a.Released, a.ValidUntil = time.Now(), lease.ValidUntil()
	w.history = append(w.history, a)
	return lease.Release(ctx)
}

// awaitProgress waits until every worker has acquired its lock several more times.
func (l *load) awaitProgress(t *testing.T) {
	t.Helper()
	targets := make([]int64, len(l.workers))
	for i, w := range l.workers {
		targets[i] = w.grants.Load() + 3
	}
	for i, w := range l.workers {
		what := w.request.Client + " acquires " + w.request.Name
		eventually(t, what, func() bool { return w.grants.Load() >= targets[i] })
	}
}

// stop ends the load, checks that the locks excluded each other, and returns the errors of all calls.
func (l *load) stop(t *testing.T) []error {
	t.Helper()
	l.cancel()
	l.running.Wait()

	var history []checker.Acquisition
	for _, w := range l.workers {
		history = append(history, w.history...)
	}
	if err := checker.Check(history, nil); err != nil {
		t.Error(err)
	}
	if l.waits.Load() == 0 {
		t.Error("no call had to wait, so there was no contention")
	}
	return l.failures
}

// stopWithoutFailures is like stop for a load in which no call may have failed.
func (l *load) stopWithoutFailures(t *testing.T) {
	t.Helper()
	if err := errors.Join(l.stop(t)...); err != nil {
		t.Error(err)
	}
}
