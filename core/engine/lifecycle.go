package engine

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// A lifecycle knows whether an engine is closing, and what it must wait for. It is safe for concurrent use.
//
// Closing happens in two steps. First the work that users have started ends, and then the background work that it
// left behind.
type lifecycle struct {
	userWork       workCounter // API calls such as Lock, leases, and functions that run under a lease
	backgroundWork workCounter // subscriptions, and requests that may outlive their API call, such as releases

	background       context.Context // canceled once the user work has ended
	cancelBackground context.CancelFunc
	draining         context.Context // canceled by Shutdown; from then on, only holders are served
	startDraining    context.CancelFunc

	closed     atomic.Bool   // Close has been called; see Engine.Close for how that is atomic with starting work
	closeBegun chan struct{} // closed at the same time
	closeDone  chan struct{} // closed when the first call of Close returns

	mu      sync.Mutex
	running map[runningWork]struct{}
}

// A runningWork is user work that exiting would cut short: a call from [BeginWork], or a lease that Run is using, even
// if it has ended.
type runningWork interface {
	// locksInUse returns the names of the locks that it still needs. No mutex may be held.
	locksInUse() []string
}

func newLifecycle() *lifecycle {
	l := &lifecycle{closeBegun: make(chan struct{}), closeDone: make(chan struct{}), running: map[runningWork]struct{}{}}
	l.draining, l.startDraining = context.WithCancel(context.Background())
	l.background, l.cancelBackground = context.WithCancel(context.Background())
	return l
}

func (l *lifecycle) beginUserWork() { l.userWork.add() }
func (l *lifecycle) endUserWork()   { l.userWork.done() }

// awaitUserWork blocks until there is no user work, and returns false if ctx ends first.
func (l *lifecycle) awaitUserWork(ctx context.Context) bool { return l.userWork.wait(ctx) }

func (l *lifecycle) beginBackgroundWork() { l.backgroundWork.add() }
func (l *lifecycle) endBackgroundWork()   { l.backgroundWork.done() }

// backgroundContext returns the context that tells background work to finish.
func (l *lifecycle) backgroundContext() context.Context { return l.background }

// stopBackgroundWork tells the background work to finish, and waits until it has or ctx ends.
func (l *lifecycle) stopBackgroundWork(ctx context.Context) {
	l.cancelBackground()
	l.backgroundWork.wait(ctx)
}

func (l *lifecycle) beginShutdown()       { l.startDraining() }
func (l *lifecycle) isShuttingDown() bool { return l.draining.Err() != nil }

// shutdownBegun returns a channel that is closed by beginShutdown.
func (l *lifecycle) shutdownBegun() <-chan struct{} { return l.draining.Done() }

// beginClose marks the engine as closed. The first call returns true, and must be followed by endClose. Later calls
// wait for that, because the program may exit as soon as any of them returns.
func (l *lifecycle) beginClose() (isFirst bool) {
	if l.closed.Swap(true) {
		<-l.closeDone
		return false
	}
	close(l.closeBegun)
	return true
}

func (l *lifecycle) endClose()      { close(l.closeDone) }
func (l *lifecycle) isClosed() bool { return l.closed.Load() }

// setRunning records whether w is running.
func (l *lifecycle) setRunning(w runningWork, isRunning bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if isRunning {
		l.running[w] = struct{}{}
	} else {
		delete(l.running, w)
	}
}

// runsMoreThanReleases reports whether any work is running that is not a call from [BeginRelease].
func (l *lifecycle) runsMoreThanReleases() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for running := range l.running {
		if w, isCall := running.(*work); !isCall || !w.isRelease {
			return true
		}
	}
	return false
}

// runningLocks returns the sorted names of the locks that running work still needs. No mutex may be held.
func (l *lifecycle) runningLocks() (names []string) {
	l.mu.Lock()
	running := slices.Collect(maps.Keys(l.running))
	l.mu.Unlock()

	for _, w := range running {
		names = append(names, w.locksInUse()...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
