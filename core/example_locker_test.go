package core_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
)

// A LocalMutex is a Locker that works within one process.
type LocalMutex struct {
	name string
	held chan struct{} // has an element while the mutex is held
}

func (m *LocalMutex) Name() string { return m.name }

func (m *LocalMutex) Lock(ctx context.Context) (*core.Lease, error) {
	if err := core.Deadlock(ctx, m); err != nil {
		return nil, err
	}
	select {
	case m.held <- struct{}{}:
		return m.newLease(ctx), nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ctx.Err(), core.ErrNotAcquired)
	}
}

func (m *LocalMutex) TryLock(ctx context.Context) (*core.Lease, error) {
	select {
	case m.held <- struct{}{}:
		return m.newLease(ctx), nil
	default:
		return nil, core.ErrNotAcquired
	}
}

func (m *LocalMutex) newLease(ctx context.Context) *core.Lease {
	release := func(context.Context) error {
		<-m.held
		return nil
	}
	lease, _ := core.NewLease(ctx, core.LeaseConfig{Lock: m, Release: release})
	return lease
}

// A custom Locker works wherever this module's locks do.
func ExampleLocker() {
	mutex := &LocalMutex{name: "report", held: make(chan struct{}, 1)}

	err := redlatch.Do(context.Background(), mutex, func(ctx context.Context) error {
		_, err := mutex.TryLock(ctx)
		fmt.Println("TryLock is refused:", errors.Is(err, core.ErrNotAcquired))

		_, err = mutex.Lock(ctx)
		fmt.Println("Lock would deadlock:", errors.Is(err, core.ErrDeadlock))
		return nil
	})
	fmt.Println("result:", err)
	// Output:
	// TryLock is refused: true
	// Lock would deadlock: true
	// result: <nil>
}
