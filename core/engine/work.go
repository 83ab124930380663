package engine

import (
	"context"
	"slices"
)

// A work is one call of the application that takes several requests, as far as it concerns one engine.
type work struct {
	engine    *Engine
	locks     []*Resource
	isRelease bool // it only gives locks up
}

// A workKey marks the context of a work that its engine has admitted.
type workKey struct{ engine *Engine }

// BeginWork admits a call that takes several requests on the given locks, and may have to undo the earlier ones.
// [Engine.Shutdown] and [Engine.Close] wait until end is called. Meanwhile they serve the requests that have the
// returned context, but let none wait for another holder. It fails if any of the locks' engines serves no new call.
func BeginWork(ctx context.Context, locks []*Resource) (_ context.Context, end func(), err error) {
	return beginWork(ctx, locks, false)
}

// BeginRelease is like [BeginWork], for a call that only gives locks up. An engine that is shutting down or closing
// admits it, whatever ctx carries, for as long as it is waiting for anything but such calls.
func BeginRelease(ctx context.Context, locks []*Resource) (_ context.Context, end func(), err error) {
	return beginWork(ctx, locks, true)
}

func beginWork(ctx context.Context, locks []*Resource, isRelease bool) (_ context.Context, end func(), err error) {
	var works []*work
	for _, r := range locks {
		i := slices.IndexFunc(works, func(w *work) bool { return w.engine == r.engine })
		if i < 0 {
			i, works = len(works), append(works, &work{engine: r.engine, isRelease: isRelease})
		}
		works[i].locks = append(works[i].locks, r)
	}

	for i, w := range works {
		if !w.admit(ctx) {
			endWorks(works[:i])
			return nil, nil, w.locks[0].Wrap(errEngineClosed)
		}
		w.engine.life.setRunning(w, true)
		ctx = context.WithValue(ctx, workKey{w.engine}, true)
	}
	return ctx, func() { endWorks(works) }, nil
}

func (w *work) admit(ctx context.Context) bool {
	return w.engine.admit(ctx) || (w.isRelease && w.engine.admitRelease())
}

func endWorks(works []*work) {
	for _, w := range works {
		w.engine.life.setRunning(w, false)
		w.engine.life.endUserWork()
	}
}

func (w *work) locksInUse() (names []string) {
	for _, r := range w.locks {
		names = append(names, r.name)
	}
	return names
}

// Closing returns a channel that is closed when [Engine.Close] is called. Work should then stop retrying.
func (r *Resource) Closing() <-chan struct{} { return r.engine.life.closeBegun }
