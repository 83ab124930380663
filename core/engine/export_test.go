package engine

import (
	"context"

	"github.com/redlatch/redlatch/core/internal/transport"
)

// AwaitQueueMutexes needs the mutex of the local queues, and that of the first node's queue of requests, as Lock does.
func (e *Engine) AwaitQueueMutexes() {
	e.queues.mu.Lock()
	defer e.queues.mu.Unlock()

	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	unsent := &transport.Call{Ctx: canceled, Keys: []string{""}, Done: func(transport.Result) {}}
	e.nodes[0].Send(transport.RequestLane, unsent)
}
