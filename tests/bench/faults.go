package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/redlatch/redlatch/internal/proxy"
	"github.com/redlatch/redlatch/internal/resp"
)

// This file compares how the libraries behave when a holder fails. In each trial, one process holds
// a lock and keeps writing to an imaginary resource, while a successor waits for the lock. A write is
// stale if the holder makes it after the successor's first.

const (
	trialsPerFault = 5
	workTime       = 20 * time.Millisecond // between checking the lock and writing
	shortTTL       = 2 * time.Second
)

// A fault is something that happens to the holder.
type fault string

const (
	killed      fault = "Killed"
	partitioned fault = "Partitioned"
	paused      fault = "Paused"
	keyLost     fault = "Key lost"
)

var allFaults = []fault{killed, partitioned, paused, keyLost}

// A subject is a library with a particular TTL.
type subject struct {
	contender string
	ttl       time.Duration
}

func (b *bench) faults(ctx context.Context) string {
	usual := []subject{ // each library with the TTL that it is typically used with
		{redlatchGoRedis, redlatchTTL},
		{redsyncGoRedis, redsyncTTL},
		{redislockGoRedis, redislockTTL},
		{rueidislockName, rueidislockTTL},
	}
	var short []subject
	for _, s := range usual {
		short = append(short, subject{s.contender, shortTTL})
	}
	return "With the same TTL:\n\n" + b.faultTable(ctx, short) +
		"\nWith each library's usual TTL:\n\n" + b.faultTable(ctx, usual)
}

// faultTable runs all the trials at the same time, since they mostly wait.
func (b *bench) faultTable(ctx context.Context, subjects []subject) string {
	// Keys from earlier sections would delay the server's expiry notifications, which rueidislock needs.
	if _, err := resp.Do(ctx, b.oneNode()[0], "FLUSHALL"); err != nil {
		b.recordFailure(err)
	}

	// Launching processes takes enough CPU to disturb a holder, so no trial runs until all are ready.
	var trials []*trial
	for _, f := range allFaults {
		for _, s := range subjects {
			for i := range trialsPerFault {
				// Spread the faults evenly over half a TTL, so that they hit different points between two
				// extensions. Each is in the middle of its share of that time.
				delay := s.ttl / 2 * time.Duration(2*i+1) / (2 * trialsPerFault)
				t := &trial{subject: s, fault: f, delay: delay, addr: b.oneNode()[0]}
				trials = append(trials, t)
				t.err = t.launch(ctx)
			}
		}
	}

	var wg sync.WaitGroup
	for _, t := range trials {
		wg.Go(func() {
			defer t.close()
			if t.err == nil {
				t.outcome, t.err = t.run(ctx)
			}
		})
		time.Sleep(100 * time.Millisecond) // avoids a burst of requests
	}
	wg.Wait()

	var rows [][]string
	for group := range slices.Chunk(trials, trialsPerFault) {
		rows = append(rows, b.faultRow(group))
	}
	return markdownTable([]string{
		"Fault and library", "TTL", "Trials with overlap", "Stale writes", "Rejected by fencing", "Takeover",
	}, rows)
}

// faultRow summarizes the trials of one fault and one subject.
func (b *bench) faultRow(group []*trial) []string {
	var overlaps, stale, fenced int
	var takeovers []time.Duration
	for _, t := range group {
		if t.err != nil {
			b.recordFailure(fmt.Errorf("%s, %s: %w", t.contender, t.fault, t.err))
			continue
		}
		overlaps += min(t.outcome.staleWrites, 1)
		stale += t.outcome.staleWrites
		fenced += t.outcome.fencedWrites
		takeovers = append(takeovers, t.outcome.takeover)
	}

	first := group[0]
	return []string{
		fmt.Sprintf("%s: %s", first.fault, first.contender),
		first.ttl.String(),
		fmt.Sprintf("%d of %d", overlaps, len(takeovers)),
		strconv.Itoa(stale),
		strconv.Itoa(fenced),
		fmt.Sprintf("%.1fs", quantile(takeovers, 0.5).Seconds()),
	}
}

type trial struct {
	subject
	fault fault
	delay time.Duration // from when the successor starts waiting until the fault
	addr  string

	// These are set by launch.
	name              string
	link              *proxy.Proxy // between the holder and the server
	holder, successor *worker

	outcome outcome
	err     error
}

type outcome struct {
	takeover     time.Duration // from the fault to the successor's first write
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
	o := outcome{takeover: successor.At - faultAt}
	for _, w := range holderWrites {
		if w.At > successor.At {
			o.staleWrites++
			if w.Token < successor.Token {
				o.fencedWrites++
			}
		}
	}
	return o
}

// launch creates the trial's proxy and workers. The caller must call close, even after an error.
func (t *trial) launch(ctx context.Context) (err error) {
	t.name = rand.Text()
	if t.link, err = proxy.Start(t.addr); err != nil {
		return err
	}
	j := job{Task: "write", Contender: t.contender, TTL: t.ttl, Name: t.name, Addrs: []string{t.link.Addr()}}
	if t.holder, err = newWorker(ctx, j); err != nil {
		return err
	}
	j.Addrs = []string{t.addr}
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
}

func (t *trial) run(ctx context.Context) (outcome, error) {
	holder, successor := t.holder, t.successor
	ctx, cancel := context.WithTimeout(ctx, 3*t.ttl+maxTurnOverhead)
	defer cancel()
	context.AfterFunc(ctx, func() { // unblocks the calls of receive
		holder.kill()
		successor.kill()
	})

	if err := errors.Join(holder.start(), holder.receive(new(write)), successor.start()); err != nil {
		return outcome{}, fmt.Errorf("waiting for the holder: %w", err)
	}
	holderWrites := make(chan []write, 1)
	go func() { holderWrites <- receiveWrites(holder) }()

	time.Sleep(t.delay)
	faultAt := now()
	if err := t.inject(ctx); err != nil {
		return outcome{}, err
	}
	var successorWrite write
	if err := successor.receive(&successorWrite); err != nil {
		return outcome{}, fmt.Errorf("waiting for the successor: %w", err)
	}
	if successorWrite.At < faultAt {
		return outcome{}, errors.New("the holder lost the lock before the fault")
	}
	go receiveWrites(successor) // keeps its pipe from filling up

	if t.fault == paused {
		if err := holder.cmd.Process.Signal(syscall.SIGCONT); err != nil {
			return outcome{}, err
		}
	}
	return judge(faultAt, <-holderWrites, successorWrite), ctx.Err()
}

func (t *trial) inject(ctx context.Context) error {
	switch t.fault {
	case killed:
		return t.holder.cmd.Process.Kill()
	case paused:
		return t.holder.cmd.Process.Signal(syscall.SIGSTOP)
	case partitioned:
		t.link.Stall(proxy.Both)
		return nil
	default: // keyLost
		const deleteMatching = `return redis.call('DEL', unpack(redis.call('KEYS', ARGV[1])))`
		_, err := resp.Do(ctx, t.addr, "EVAL", deleteMatching, "0", "*"+t.name+"*")
		return err
	}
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
	// Lock another name first, so that connecting and loading scripts are not part of the trial.
	if err := errors.Join(lockAndRelease(ctx, lock, rand.Text()), waitForStart()); err != nil {
		return err
	}
	held, err := lock(ctx, j.Name)
	if err != nil {
		return err
	}
	for holding := held.Context(); holding.Err() == nil; {
		time.Sleep(workTime)
		if err := report(write{At: now(), Token: held.Token()}); err != nil {
			return err
		}
	}
	return nil
}
