package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlatch/redlatch"
)

// A ledger is a resource that checks fencing tokens.
type ledger struct{ highestToken int64 }

// write reports whether the ledger accepts a write. It rejects the write of a former holder once a later
// holder has written. That is enough only because no write depends on a read; see examples/fences.
func (l *ledger) write(token int64) bool {
	l.highestToken = max(l.highestToken, token)
	return token > 0 && token == l.highestToken
}

func (t *tour) partition(ctx context.Context) error {
	const expiry = 3 * time.Second // the default is 30 s

	ada, err := t.startProcess("ada")
	if err != nil {
		return err
	}
	defer ada.stop()
	grace, err := t.startProcess("grace")
	if err != nil {
		return err
	}
	defer grace.stop()

	mutex := ada.locks.Mutex("ledger").With(redlatch.LockOptions{Expiry: expiry})
	first, err := redlatch.WaitForReady(mutex).Lock(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = first.Release(ctx) }() // a lost lease is released too

	var book ledger
	book.write(first.Token())
	t.event("ada", "holds the mutex with token %d, and writes to the ledger", first.Token())

	ada.disconnect()
	t.event("ada", "can no longer reach any server")
	lossPrinted := make(chan struct{})
	context.AfterFunc(first.Context(), func() {
		t.event("ada", "sees its context end with ErrLost")
		close(lossPrinted)
	})

	t.event("grace", "waits for the mutex, which expires %v after its last extension", expiry)
	second, err := grace.locks.Mutex("ledger").Lock(ctx)
	if err != nil {
		return err
	}
	return second.Run(ctx, func(context.Context) error {
		margin := time.Since(first.ValidUntil())
		if !errors.Is(context.Cause(first.Context()), redlatch.ErrLost) {
			return errors.New("grace holds the mutex, but ada's lease has not ended")
		}
		<-lossPrinted

		t.event("grace", "holds the mutex with token %d, %d ms after ada's lease ended",
			second.Token(), margin.Milliseconds())
		if !book.write(second.Token()) || book.write(first.Token()) {
			return errors.New("grace's token is not higher than ada's")
		}
		t.event("grace", "writes to the ledger")
		t.event("ada", "ignores its context and writes too, but the ledger rejects the lower token")
		return nil
	})
}

func (t *tour) outage(ctx context.Context) error {
	grace, err := t.startProcess("grace")
	if err != nil {
		return err
	}
	defer grace.stop()

	lease, err := grace.locks.Mutex("report").Lock(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = lease.Release(ctx) }()
	t.event("grace", "holds a mutex")

	t.servers[0].Close()
	t.event("server 1", "fails")
	if err := grace.locks.Ping(ctx); err != nil {
		return err
	}
	t.event("grace", "acquires and releases another lock on the two servers that are left")

	t.servers[1].Close()
	t.event("server 2", "fails, which leaves no majority")
	var nodeErr *redlatch.NodeError
	invoice := grace.locks.Mutex("invoice")
	if _, err := redlatch.Within(invoice, time.Second).Lock(ctx); !errors.As(err, &nodeErr) {
		return fmt.Errorf("without a majority, Lock did not return a NodeError: %w", err)
	}
	t.event("grace", "gives up on a third lock after a second, with an error that names the servers")

	for i, server := range t.servers[:2] {
		if err := server.StartAddr(t.addrs[i]); err != nil {
			return err
		}
	}
	t.event("servers", "1 and 2 come back with their data")
	err = redlatch.Do(ctx, redlatch.WaitForReady(invoice), func(context.Context) error {
		t.event("grace", "acquires the third lock")
		return nil
	})
	if err != nil {
		return err
	}

	if err := lease.Confirm(ctx); err != nil {
		return err
	}
	t.event("grace", "still holds the first mutex, because the outage was shorter than its lease")
	return lease.Release(ctx)
}
