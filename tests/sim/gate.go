package sim

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// stagger is the period over which events are spread that would otherwise be simultaneous. Their order then
// depends on the seed instead of on the scheduler.
const stagger = time.Millisecond

// A gate holds up goroutines while a node or client is paused. The zero value is open.
type gate struct {
	mu     sync.Mutex
	opened chan struct{} // nil while the gate is open
}

// close reports whether the gate was open.
func (g *gate) close() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened != nil {
		return false
	}
	g.opened = make(chan struct{})
	return true
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened != nil {
		close(g.opened)
		g.opened = nil
	}
}

// pass blocks until the gate is open or ctx ends.
func (g *gate) pass(ctx context.Context, rng *rand.Rand) error {
	for {
		g.mu.Lock()
		opened := g.opened
		g.mu.Unlock()
		if opened == nil {
			return nil
		}

		select {
		case <-opened:
			time.Sleep(between(rng, 0, stagger))
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
