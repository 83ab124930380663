package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/proxy"
)

const (
	workTime   = 50 * time.Millisecond  // between checking the lock and writing
	retryDelay = 100 * time.Millisecond // after an attempt to lock has returned an error

	// settleTime is long enough for a process on a busy machine to start waiting, to write or to be stopped.
	settleTime = 500 * time.Millisecond

	// recoveryTime is how long a trial goes on, if necessary, after the lock would have expired.
	recoveryTime = 10 * time.Second
)

// In a trial, one process holds a lock and keeps writing to an imaginary resource, while a successor
// waits for the lock. Then there is a fault. A write is stale if the holder makes it after the
// successor's first.
type trial struct {
	subject
	fault fault
	delay time.Duration // from when the successor is waiting until the fault

	// These are set by launch.
	name              string
	own               *redistest.Group  // the servers that only this trial uses, if any
	server, standby   *redistest.Server // standby is the new primary if the address moves
	link              *proxy.Proxy      // in front of server, if the fault needs one
	holder, successor *worker

	outcome outcome
	err     error
}

// An outcome describes a trial. If the lock was neither kept nor taken over, it ended with no holder.
type outcome struct {
	kept      bool // the holder was still the only one at the end
	takenOver bool // the successor got the lock

	takeover     time.Duration // from the fault to the successor's first write
	overlap      time.Duration // from the successor's first write to the last stale one
	staleWrites  int
	fencedWrites int // the stale writes that a resource which checks tokens would reject
}

// A write is a holder's access to the resource.
type write struct {
	At    timestamp
	Token int64
}

// judge counts the holder's writes that came after the successor's first. All libraries are judged alike; those
// without fencing tokens report 0, so none of their writes counts as fenced.
func judge(faultAt timestamp, holderWrites []write, successor write) outcome {
	o := outcome{takenOver: true, takeover: successor.At - faultAt}
	for _, w := range holderWrites {
		if w.At > successor.At {
			o.overlap = w.At - successor.At
			o.staleWrites++
			if w.Token < successor.Token {
				o.fencedWrites++
			}
		}
	}
	return o
}

// launch creates the trial's servers and workers. The caller must call close, even after an error.
func (t *trial) launch(ctx context.Context, shared *redistest.Server) error {
	t.name = rand.Text()
	holderAddr, successorAddr, err := t.deploy(ctx, shared)
	if err != nil {
		return err
	}

	j := job{Task: "write", Contender: t.contender, TTL: t.ttl, Name: t.name, Addrs: []string{holderAddr}}
	if t.holder, err = newWorker(ctx, j); err != nil {
		return err
	}
	j.Addrs = []string{successorAddr}
	t.successor, err = newWorker(ctx, j)
	return err
}

func (t *trial) close() {
	for _, w := range []*worker{t.holder, t.successor} {
		if w != nil {
			w.stop()
		}
	}
	if t.link != nil {
		t.link.Close()
	}
	if t.own != nil {
		t.err = errors.Join(t.err, t.own.Close())
	}
}

func (t *trial) run(ctx context.Context) (outcome, error) {
	holder, successor := t.holder, t.successor
	ctx, cancel := context.WithTimeout(ctx, t.delay+t.ttl+maxTurnOverhead)
	defer cancel()
	stopWorkers := func() { // unblocks the calls of receive
		holder.kill()
		successor.kill()
	}
	context.AfterFunc(ctx, stopWorkers)

	var first write
	if err := errors.Join(holder.start(), holder.receive(&first), successor.start()); err != nil {
		return outcome{}, fmt.Errorf("waiting for the holder: %w", err)
	}
	holderWrites := make(chan []write, 1)
	go func() { holderWrites <- append([]write{first}, receiveWrites(holder)...) }()

	time.Sleep(settleTime + t.delay)
	if err := t.checkBeforeFault(ctx); err != nil {
		return outcome{}, err
	}
	faultAt := now()
	endAt := faultAt + t.ttl + recoveryTime
	defer time.AfterFunc(endAt-faultAt, stopWorkers).Stop()
	if err := t.inject(ctx); err != nil {
		return outcome{}, fmt.Errorf("injecting the fault: %w", err)
	}

	var successorWrite write
	takenOver := successor.receive(&successorWrite) == nil
	if !takenOver && now() < endAt {
		return outcome{}, errors.New("the successor exited")
	}
	go receiveWrites(successor) // keeps its pipe from filling up
	if t.fault == paused {
		_ = holder.cmd.Process.Signal(syscall.SIGCONT) // fails only if the trial is over
	}

	writes := <-holderWrites
	lastWriteAt := writes[len(writes)-1].At
	stillWriting := lastWriteAt > endAt-settleTime
	switch {
	case lastWriteAt < faultAt-settleTime, takenOver && successorWrite.At < faultAt:
		return outcome{}, errors.New("the holder lost the lock before the fault")
	case stillWriting && t.fault != movedWithLock, stillWriting && takenOver:
		return outcome{}, errors.New("the holder never noticed that it had lost the lock")
	case !takenOver:
		return outcome{kept: stillWriting}, ctx.Err()
	}

	wroteAfterFault := slices.ContainsFunc(writes, func(w write) bool {
		return faultAt+settleTime < w.At && w.At < successorWrite.At
	})
	if wroteAfterFault && (t.fault == killed || t.fault == paused) {
		return outcome{}, errors.New("the signal did not stop the holder")
	}
	return judge(faultAt, writes, successorWrite), ctx.Err()
}

// receiveWrites collects a worker's writes until it exits.
func receiveWrites(w *worker) (writes []write) {
	for {
		var next write
		if w.receive(&next) != nil {
			return writes
		}
		writes = append(writes, next)
	}
}

// writeWhileHolding is the task that acquires the lock, and writes until it learns that the lock is lost.
func writeWhileHolding(ctx context.Context, j job, lock lockFunc) error {
	logging.Disable() // go-redis would log each failure to connect

	// Lock another name first, so that connecting and loading scripts are not part of the trial.
	if err := errors.Join(lockAndRelease(ctx, lock, rand.Text()), waitForStart()); err != nil {
		return err
	}

	// Like a standby process in production, this one tries again if the server is unavailable.
	held, err := lock(ctx, j.Name)
	for err != nil {
		time.Sleep(retryDelay)
		held, err = lock(ctx, j.Name)
	}

	for holding := held.Context(); holding.Err() == nil; {
		time.Sleep(workTime)
		if err := report(write{At: now(), Token: held.Token()}); err != nil {
			return err
		}
	}
	return nil
}
