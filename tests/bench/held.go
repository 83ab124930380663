package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"runtime"
	"strconv"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

// This file measures what it costs to keep holding locks.

const heldLeaseCount = 10_000

func (b *bench) heldLeases(ctx context.Context) string {
	// Only these libraries extend locks by themselves.
	contenders := contendersNamed(redlatchGoRedis, rueidislockName)
	held := b.inTurns(ctx, contenders, 1, func(ctx context.Context, c contender) (sample, error) {
		samples, err := runWorkers[sample](ctx, job{Task: "hold", Contender: c.name, Addrs: b.oneNode()})
		if err != nil {
			return nil, err
		}
		return samples[0], nil
	})

	return comparisonTable(contenders, "",
		column{"Bytes in the process", held, bytesPerLease},
		column{"Goroutines", held, goroutinesPerLease},
		column{"Bytes in Redis", held, serverBytesPerLease})
}

// holdMany is the task that acquires many locks and reports the resources that each one uses.
func holdMany(ctx context.Context, j job, lock lockFunc) error {
	server := newGoRedis(j.Addrs[0])
	err := errors.Join(server.FlushAll(ctx).Err(), lockAndRelease(ctx, lock, rand.Text()), waitForStart())
	if err != nil {
		return err
	}

	before, err := resourceUsage(ctx, server)
	if err != nil {
		return err
	}
	leases := make([]lease, heldLeaseCount)
	for i := range leases {
		if leases[i], err = lock(ctx, "held:"+strconv.Itoa(i)); err != nil {
			return err
		}
	}
	after, err := resourceUsage(ctx, server)
	if err != nil {
		return err
	}

	for _, held := range leases {
		if err := context.Cause(held.Context()); err != nil {
			return fmt.Errorf("a lock was lost: %w", err)
		}
	}
	perLease := make(sample)
	for m := range after {
		perLease[m] = math.Round(max(after[m]-before[m], 0) / heldLeaseCount)
	}
	return report(perLease)
}

// resourceUsage returns this process's and the server's totals.
func resourceUsage(ctx context.Context, server *goredis.Client) (sample, error) {
	time.Sleep(200 * time.Millisecond) // for goroutines that are about to exit, and for Redis to resize its tables
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)

	info := server.InfoMap(ctx, "memory")
	serverBytes, err := strconv.ParseFloat(info.Item("Memory", "used_memory"), 64)
	return sample{
		bytesPerLease:       float64(stats.HeapAlloc + stats.StackInuse),
		goroutinesPerLease:  float64(runtime.NumGoroutine()),
		serverBytesPerLease: serverBytes,
	}, errors.Join(info.Err(), err)
}
