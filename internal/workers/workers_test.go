package workers_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/internal/workers"
)

// synctest.Test fails if a worker is still there when the test ends.
func TestTasksRunConcurrentlyAndWorkersExit(t *testing.T) {
	for name, end := range map[string]func(context.CancelFunc){
		"idle":     func(context.CancelFunc) { time.Sleep(2 * tuning.WorkerIdleTimeout) },
		"canceled": func(cancel context.CancelFunc) { cancel() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(context.Background())
				pool := workers.NewPool(ctx)

				for range 2 { // on new workers, and then on idle ones
					var finished atomic.Int32
					for range 10 {
						pool.Go(func() { time.Sleep(time.Second); finished.Add(1) })
					}
					synctest.Sleep(time.Second)
					want.Equal(t, "finished tasks", finished.Load(), 10)
				}
				end(cancel)
			})
		})
	}
}
