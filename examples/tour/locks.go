package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch"
)

// An account knows nothing about locks, so concurrent deposits overwrite each other.
type account struct{ balance atomic.Int64 }

func (a *account) deposit() {
	balance := a.balance.Load()
	time.Sleep(60 * time.Millisecond)
	a.balance.Store(balance + 1)
}

func (t *tour) mutex(ctx context.Context) error {
	const processes, depositsEach = 5, 4
	const total = processes * depositsEach

	var unguarded account
	err := t.runProcesses(processes, func(int, *process) error {
		for range depositsEach {
			unguarded.deposit()
		}
		return nil
	})
	if err != nil {
		return err
	}
	t.printf("Without a lock, %d of %d deposits arrive.", unguarded.balance.Load(), total)

	var guarded account
	var tl timeline
	err = t.runProcesses(processes, func(_ int, p *process) error {
		for range depositsEach {
			err := tl.record(ctx, p, p.locks.Mutex("account"), func(*redlatch.Lease) byte {
				guarded.deposit()
				return '#'
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if got := guarded.balance.Load(); got != total {
		return fmt.Errorf("only %d of %d deposits arrived under the mutex", got, total)
	}

	t.printf("With a mutex, all %d do.\n", total)
	tl.draw(&t.printer, names[:processes], "# holds")
	t.printf("Waiters form a queue, and each release wakes the first of them.")
	return tl.checkExclusion(func(_, _ byte) bool { return true })
}

func (t *tour) readersAndWriter(ctx context.Context) error {
	const processes, writer = 5, 3

	// The processes arrive one by one, and no holder leaves before the last has arrived.
	var arrived [processes]sync.WaitGroup
	for i := range arrived {
		arrived[i].Add(1)
	}

	var tl timeline
	err := t.runProcesses(processes, func(i int, p *process) error {
		catalog := p.locks.RWMutex("catalog")
		lock, symbol := catalog.RLocker(), byte('r')
		if i == writer {
			lock, symbol = catalog, 'W'
		}

		if i > 0 {
			arrived[i-1].Wait()
			time.Sleep(100 * time.Millisecond)
		}
		go func() {
			<-p.arrived
			arrived[i].Done()
		}()

		return tl.record(ctx, p, lock, func(*redlatch.Lease) byte {
			arrived[processes-1].Wait()
			time.Sleep(400 * time.Millisecond)
			return symbol
		})
	})
	if err != nil {
		return err
	}

	tl.draw(&t.printer, names[:processes], "r reads   W writes")
	t.printf("grace waits for the readers who came first. leslie came later and waits for grace,")
	t.printf("so a steady stream of readers cannot starve a writer.")
	return tl.checkExclusion(func(a, b byte) bool { return a == 'W' || b == 'W' })
}

func (t *tour) semaphore(ctx context.Context) error {
	const processes, limit, jobsEach = 6, 3, 2

	var tl timeline
	err := t.runProcesses(processes, func(i int, p *process) error {
		printers := p.locks.Semaphore("printers", limit)
		for range jobsEach {
			err := tl.record(ctx, p, printers.Locker(), func(permit *redlatch.Lease) byte {
				time.Sleep(time.Duration(200+50*i) * time.Millisecond)
				return byte('0' + permit.Slot())
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	tl.draw(&t.printer, names[:processes], "0-2 holds that slot")
	t.printf("Each permit has a slot number that no other holder has, which selects the printer.")
	t.printf("Unlike the other locks, a semaphore uses only the first server.")
	return tl.checkExclusion(func(a, b byte) bool { return a == b })
}
