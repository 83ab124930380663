package engine

import (
	"context"
	"slices"
)

// A work is one call of the application that takes several requests, as far as it concerns one engine.
type work struct {
	engine *Engine
	locks  []*Resource
}

// A workKey marks the context of a work that its engine has admitted.
type workKey struct{ engine *Engine }

// BeginWork admits a call that takes several requests on the given locks, and may have to undo the earlier ones.
// [Engine.Shutdown] and [Engine.Close] wait until end is called. Meanwhile they serve the requests that have the
// returned context, but let none wait for another holder. It fails if any of the locks' engines serves no new call.
func BeginWork(ctx context.Context, locks []*Resource) (_ context.Context, end func(), err error) {
	var works []*work
	for _, r := range locks {
		i := slices.IndexFunc(works, func(w *work) bool { return w.engine == r.engine })
		if i < 0 {
			i, works = len(works), append(works, &work{engine: r.engine})
		}
		works[i].locks = append(works[i].locks, r)
	}

	for i, w := range works {
		if !w.engine.admit(ctx) {
			endWorks(works[:i])
			return nil, nil, w.locks[0].Wrap(errEngineClosed)
		}
		w.engine.life.setRunning(w, true)
		ctx = context.WithValue(ctx, workKey{w.engine}, true)
	}
	return ctx, func() { endWorks(works) }, nil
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
