// Package workers runs functions on goroutines that are reused.
//
// A new goroutine starts with a small stack, and has to grow it several times on its way through a
// Redis client. On a fast network that costs a tenth of a round trip.
package workers

import (
	"context"
	"time"

	"github.com/redlatch/redlatch/internal/tuning"
)

// A Pool is an unbounded set of goroutines. It is safe for concurrent use.
type Pool struct {
	ctx   context.Context
	tasks chan func()
}

// NewPool returns an empty pool. Its goroutines exit when they have been idle for a short time, or
// as soon as they are idle once ctx has ended.
func NewPool(ctx context.Context) *Pool { return &Pool{ctx: ctx, tasks: make(chan func())} }

// Go runs task on an idle goroutine, or on a new one. It does not block.
func (p *Pool) Go(task func()) {
	select {
	case p.tasks <- task:
	default:
		go p.work(task)
	}
}

func (p *Pool) work(task func()) {
	idle := time.NewTimer(tuning.WorkerIdleTimeout)
	defer idle.Stop()

	for {
		task()

		idle.Reset(tuning.WorkerIdleTimeout)
		select {
		case task = <-p.tasks:
		case <-idle.C:
			return
		case <-p.ctx.Done():
			return
		}
	}
}
