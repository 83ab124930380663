package virtual_test

// These tests check that the library's retries do not make an outage worse, and that errors blame the right party.

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/tests/sim"
)

// withOwnedLock adds to allKinds an entry that stands for the owned lock, which is no Locker.
var withOwnedLock = append([]kind{{name: "owned", rival: mutex.rival}}, allKinds...)

// tryOnce tries to acquire a lock of kind k, and releases it.
func (w *world) tryOnce(p *process, k kind) error {
	if k.lock == nil {
		if err := errorOf(p.owned().TryAcquire(w.ctx, "alice", expiry, nil)); err != nil {
			return err
		}
		return p.owned().Release(w.ctx, "alice")
	}

	lease, err := k.lock(p).TryLock(w.ctx)
	if err != nil {
		return err
	}
	return lease.Release(w.ctx)
}

// lockError waits for a lock of kind k until ctx ends, and returns the error.
func lockError(ctx context.Context, p *process, k kind) error {
	if k.lock == nil {
		return errorOf(p.owned().Acquire(ctx, "alice", expiry, nil))
	}
	return errorOf(k.lock(p).Lock(ctx))
}

// countNodeDown returns options with an observer that counts NodeDown events.
func countNodeDown(count *atomic.Int64) redlatch.Options {
	return redlatch.Options{Observer: func(e observe.Event) {
		if e.Kind == observe.NodeDown {
			count.Add(1)
		}
	}}
}

// As during CLIENT PAUSE WRITE, each batch keeps its connection until the server resumes.
// The client ignores contexts, so after Timeout, further batches join those that have been abandoned. The adapters'
// advice on pools has these numbers.
func TestStalledServerTakesALimitedNumberOfConnections(t *testing.T) {
	const attempts = 12
	runKinds(t, withOwnedLock, func(w *world, k kind) {
		p := w.newProcess()
		leader := w.lock(p.Mutex("leader"))
		time.Sleep(cadence - 100*ms) // its extension falls into the stall

		var inUse atomic.Int64
		p.inject(anyScript, always, func(b batch) ([]any, error) {
			inUse.Add(1)
			defer inUse.Add(-1)
			return b.send()
		})
		w.nodes[0].Pause()
		var wg sync.WaitGroup
		for i := range attempts {
			wg.Go(func() {
				time.Sleep(time.Duration(i) * 100 * ms) // so that each has a batch of its own
				wantEqual(w, "the attempt times out", isNodeError(w.tryOnce(p, k)), true)
			})
		}

		time.Sleep(timeout - 100*ms)
		wantBetween(w, "connections in use before Timeout", inUse.Load(), 28, 29)
		time.Sleep(2 * time.Second)
		wantBetween(w, "connections in use afterwards", inUse.Load(), 28, 38)
		wg.Wait()
		w.nodes[0].Resume()
		time.Sleep(expiry)
		w.release(leader)
	}, 1)
}

// A gateway has silently dropped all of the pool's connections.
func TestLeaseSurvivesAPoolOfDeadConnections(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		lease := w.lock(k.lock(p))
		p.inject("extend", 50, dropRequest)
		time.Sleep(2 * expiry)
		w.release(lease)
	})
}

// The proxy accepts each connection and closes it. Every attempt leaves a release that is retried in the background.
func TestDeadNodeBehindAProxyCostsFewConnections(t *testing.T) {
	const period, interval = 5 * time.Second, 50 * ms
	runKinds(t, withOwnedLock, func(w *world, k kind) {
		p := w.newProcess()
		w.mustSucceed(w.tryOnce(p, k))
		time.Sleep(fewRoundTrips)
		dead := p.conns[0]
		before := dead.roundTrips()
		remove := dead.inject(anyScript, always, failWith(errBroken))

		for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(interval) {
			wantEqual(w, "the attempt succeeds", w.tryOnce(p, k) == nil, len(w.nodes) == 3)
		}
		limit := tuning.MaxBrokenInARow + tuning.MaxBatchesInFlight + int(period/tuning.ReconnectInterval)
		wantBetween(w, "connections", dead.roundTrips()-before, tuning.MaxBrokenInARow, limit)

		remove()
		w.wantNoError(w.tryOnce(p, k))
	}, 1, 3)
}

func TestDeniedPublishIsNoOutage(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		var downs atomic.Int64
		holder, standby := w.newProcess(), w.newProcessWith(countNodeDown(&downs))
		lease := w.lock(k.rival(holder))
		standby.inject("publish", always, func(b batch) ([]any, error) {
			replies, err := b.send()
			for i := range replies {
				if b.calls[i].name == "publish" {
					replies[i] = sim.ReplyError("NOPERM this user has no permissions to run the 'publish' command")
				}
			}
			return replies, err
		})
		next := w.wait(k.lock(standby))

		time.Sleep(25 * time.Second)
		wantEqual(w, "heartbeats", standby.calls("publish"), len(w.nodes))
		wantEqual(w, "NodeDown events", downs.Load(), 0)
		w.release(lease)
		<-next.done
		w.wantNoError(next.err)
	})
}

// pauseProcess is a pause of the process while a batch is in flight. Timers are never late in virtual time, so it
// steps the wall clock, which makes them seem so. The reply is then held back for the given time.
func pauseProcess(p *process, pause, holdBack time.Duration) fault {
	step := sync.OnceFunc(func() { p.machine.Step(pause) })
	return func(b batch) ([]any, error) {
		replies, err := b.send()
		step()
		time.Sleep(holdBack)
		return replies, err
	}
}

// The batch's timer runs before the reply is read. Timeout is too short for an ordinary retransmission.
func TestPauseOfTheProcessFailsNoCall(t *testing.T) {
	runKinds(t, withOwnedLock, func(w *world, k kind) {
		var downs atomic.Int64
		opts := countNodeDown(&downs)
		opts.Timeout = 150 * ms
		p := w.newProcessWith(opts)
		w.mustSucceed(w.tryOnce(p, k))
		time.Sleep(fewRoundTrips)

		p.inject(anyScript, once, pauseProcess(p, 4*time.Second, time.Second))
		w.wantNoError(w.tryOnce(p, k))
		time.Sleep(2 * time.Second)
		wantEqual(w, "NodeDown events", downs.Load(), 0)
	}, 1, 3)
}

func TestGrantThatAPauseHasUsedUpIsRejected(t *testing.T) {
	runKinds(t, withOwnedLock, func(w *world, k kind) {
		p := w.newProcess()
		p.inject("acquire", once, pauseProcess(p, 4*time.Second, fewRoundTrips))
		err := w.tryOnce(p, k)
		w.wantError(err, errNode, redlatch.ErrNoReply)
		w.wantMessage(err, "this process was paused for up to 4", "MinValidity")

		// A slow node is still blamed after that.
		time.Sleep(time.Second)
		slow := w.withTTL(p.Mutex("other"), time.Second)
		p.inject("acquire", always, delayReply(600*ms))
		w.wantMessage(w.tryLockError(slow), "no reply in time", "MinValidity")
	}, 1, 3)
}

func TestLockAsksAgainAfterAPause(t *testing.T) {
	runKinds(t, withOwnedLock, func(w *world, k kind) {
		p := w.newProcess()
		p.inject("acquire", once, pauseProcess(p, 4*time.Second, fewRoundTrips))
		w.wantNoError(lockError(w.ctx, p, k))
		time.Sleep(fewRoundTrips)
		wantEqual(w, "attempts", p.conns[0].calls("acquire"), 2)
	}, 1, 3)
}

// Checks docs/guarantees.md#errors-say-what-happened.
func TestOutageOnABusyLockIsNotContention(t *testing.T) {
	runKinds(t, withOwnedLock, func(w *world, k kind) {
		w.lock(k.rival(w.newProcess()))
		p := w.newProcess()
		go func() { _ = lockError(w.ctx, p, k) }() // keeps the local queue, and with it the last refusal

		minority := len(w.nodes) / 2
		for _, n := range w.nodes[:minority] {
			n.Pause()
		}
		time.Sleep(time.Second)
		w.wantError(lockError(w.withTimeout(time.Second), p, k), context.DeadlineExceeded, redlatch.ErrNotAcquired)

		w.nodes[minority].Pause()
		time.Sleep(maxPoll)
		w.wantError(lockError(w.withTimeout(300*ms), p, k), context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
		w.wantError(lockError(w.withTimeout(time.Minute), p, k), errNode, redlatch.ErrNoReply)
	}, 1, 3)
}

func TestHungShardOfABusyLockIsNotContention(t *testing.T) {
	run(t, 2, func(w *world) {
		var cluster redisCluster
		p := w.newProcessOn(func(conns []*conn) []core.Scripter {
			cluster.join(conns)
			return []core.Scripter{&cluster}
		}, redlatch.Options{})
		busy := p.Mutex(cluster.namesOn(0, 1)[0])
		w.lock(busy)
		call := w.wait(redlatch.Within(busy, 2*time.Second))

		w.nodes[0].Pause()
		time.Sleep(time.Second)
		w.wantFree(p.Mutex(cluster.namesOn(1, 1)[0]))
		w.wantError(call.result(time.Second), context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
	})
}

// A shardedProcess uses a Cluster of two shards, and sends steady traffic to the second one, so that the node as a
// whole goes on answering while the first one is slow or hung.
type shardedProcess struct {
	*process
	name, otherName string // of locks on the first shard and on the second
}

// runSharded runs test with a shardedProcess, through an adapter that can tell the shards apart and one that cannot.
func runSharded(t *testing.T, name string, test func(w *world, p shardedProcess)) {
	t.Helper()
	for adapterName, adapt := range clusterAdapters {
		runNamed(t, name+"/"+adapterName, 2, func(w *world) {
			cluster := &redisCluster{}
			p := w.newProcessOn(func(conns []*conn) []core.Scripter {
				cluster.join(conns)
				return []core.Scripter{adapt(cluster)}
			}, redlatch.Options{})

			onSecond := cluster.namesOn(1, 2)
			stop := w.tryRepeatedly(p.Mutex(onSecond[0]))
			time.Sleep(fewRoundTrips)
			test(w, shardedProcess{p, cluster.namesOn(0, 1)[0], onSecond[1]})
			wantEqual(w, "the second shard has granted locks", stop() > 0, true)
		})
	}
}

// A call is an operation that waits for the nodes.
type call func(context.Context) error

func callLock(lock func(context.Context) (*redlatch.Lease, error)) call {
	return func(ctx context.Context) error { return errorOf(lock(ctx)) }
}

func callLockAll(lockers ...redlatch.Locker) call {
	return func(ctx context.Context) error { return errorOf(redlatch.LockAll(ctx, lockers...)) }
}

// callsToAShard has a function that prepares each kind of call, for a lock on the first shard.
var callsToAShard = map[string]func(shardedProcess) call{
	"Lock":    func(p shardedProcess) call { return callLock(p.Mutex(p.name).Lock) },
	"TryLock": func(p shardedProcess) call { return callLock(p.Mutex(p.name).TryLock) },
	"writer":  func(p shardedProcess) call { return callLock(p.RWMutex(p.name).Lock) },
	"reader":  func(p shardedProcess) call { return callLock(p.RWMutex(p.name).RLock) },
	"permits": func(p shardedProcess) call { return callLock(p.Semaphore(p.name, 3).LockerN(2).Lock) },
	"permits without waiting": func(p shardedProcess) call {
		return callLock(p.Semaphore(p.name, 3).LockerN(2).TryLock)
	},
	"WaitForReady": func(p shardedProcess) call { return callLock(redlatch.WaitForReady(p.Mutex(p.name)).Lock) },
	"LockAll, first member": func(p shardedProcess) call {
		return callLockAll(p.Mutex("a{"+p.name+"}"), p.Mutex(p.otherName))
	},
	"LockAll, last member": func(p shardedProcess) call {
		return callLockAll(p.Mutex(p.otherName), p.Mutex("z{"+p.name+"}"))
	},
	"Confirm": func(p shardedProcess) call { return p.w.lock(p.Mutex(p.name)).Confirm },
	"Extend": func(p shardedProcess) call {
		lease := p.w.lock(p.w.withTTL(p.Mutex(p.name), expiry))
		return func(ctx context.Context) error { return lease.Extend(ctx, expiry) }
	},
	"HoldAtLeast": func(p shardedProcess) call {
		lease := p.w.lock(p.Mutex(p.name))
		return func(ctx context.Context) error { return lease.HoldAtLeast(ctx, 2*expiry) }
	},
	"Inspect": func(p shardedProcess) call {
		return func(ctx context.Context) error { return errorOf(admin.Inspect(ctx, p.Mutex(p.name))) }
	},
	"owned Acquire": func(p shardedProcess) call {
		return func(ctx context.Context) error {
			return errorOf(p.OwnedLock(p.name).Acquire(ctx, "alice", expiry, nil))
		}
	},
	"owned TryAcquire": func(p shardedProcess) call {
		return func(ctx context.Context) error {
			return errorOf(p.OwnedLock(p.name).TryAcquire(ctx, "alice", expiry, nil))
		}
	},
	"owned Renew": func(p shardedProcess) call {
		return func(ctx context.Context) error { return errorOf(p.OwnedLock(p.name).Renew(ctx, "alice", expiry)) }
	},
	"owned Release": func(p shardedProcess) call {
		return func(ctx context.Context) error { return p.OwnedLock(p.name).Release(ctx, "alice") }
	},
}

// A lateContext ends some time after its deadline, as on a real clock. Timers are never late in virtual time.
type lateContext struct {
	context.Context
	late time.Duration
}

func (c lateContext) Deadline() (time.Time, bool) {
	end, ok := c.Context.Deadline()
	return end.Add(-c.late), ok
}

func TestCallThatWaitsForAHungShardBlamesTheNode(t *testing.T) {
	for name, prepare := range callsToAShard {
		runSharded(t, name, func(w *world, p shardedProcess) {
			call := prepare(p)
			w.nodes[0].Pause()
			err := call(lateContext{w.withTimeout(300 * ms), 10 * ms})
			w.wantError(err, context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
		})
	}
}

func TestBrieflyDelayedCallBlamesNoNode(t *testing.T) {
	for name, prepare := range callsToAShard {
		runSharded(t, name, func(w *world, p shardedProcess) {
			call := prepare(p)
			p.conns[0].inject(anyScript, once, delayRequest(190*ms))
			w.wantError(call(w.withTimeout(180*ms)), context.DeadlineExceeded)
		})
	}
}

func TestPauseOfTheProcessMakesNoCallOverdue(t *testing.T) {
	runNamed(t, "a batch detects it", 1, func(w *world) {
		p := w.newProcess()
		w.wantFree(p.mutex())
		p.inject("acquire", always, pauseProcess(p, time.Second, time.Second))
		time.AfterFunc(ms, func() { w.wantNoError(errorOf(admin.Inspect(w.ctx, p.mutex()))) }) // the node is answering
		w.wantError(errorOf(p.mutex().TryLock(w.withTimeout(500*ms))), context.DeadlineExceeded)
	})

	runSharded(t, "the caller wakes first", func(w *world, p shardedProcess) {
		p.conns[0].inject("acquire", always, delayReply(2*time.Second))
		_, err := p.Mutex(p.name).Lock(lateContext{w.withTimeout(1100 * ms), time.Second})
		w.wantError(err, context.DeadlineExceeded)
	})
}

// Only the nearest node grants the lock, so TryLock keeps trying again, for longer than one attempt may take.
func TestSplitVotesBlameNoNode(t *testing.T) {
	run(t, 3, func(w *world) {
		p := w.newProcess()
		for _, c := range p.conns[1:] {
			c.setRoundTrip(100 * ms)
		}
		for range 30 { // until the round-trip time is known
			w.wantFree(p.mutex())
		}
		for _, n := range w.nodes[1:] {
			n.storeForeignHolder(mutex, time.Minute)
		}
		w.wantError(errorOf(p.mutex().TryLock(w.withTimeout(1080*ms))), context.DeadlineExceeded)
	})
}

// Each caller has another TTL, and reaches the front of the local queue too late for a reply.
func TestWaitersThatComeAndGoBlameNoWorkingNode(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		p.setRoundTrip(30 * ms)
		w.wantFree(p.mutex())

		errs := make([]error, 100)
		concurrently(len(errs), func(i int) {
			delay := time.Duration(i) * 10 * ms
			time.Sleep(delay)
			errs[i] = errorOf(w.withTTL(p.permits(1, 1), time.Minute+delay).Lock(w.withTimeout(25 * ms)))
		})
		w.wantError(errs[90], context.DeadlineExceeded)
	})
}

func TestLostLeaseBlamesAShardOnlyIfItsExtensionIsOverdue(t *testing.T) {
	for name, tt := range map[string]struct {
		cadence time.Duration
		cause   []error
	}{
		"overdue":                       {0, []error{redlatch.ErrLost, errNode, redlatch.ErrNoReply}},
		"sent just before the deadline": {900 * ms, []error{redlatch.ErrLost}}, // as after a pause of the process
	} {
		runSharded(t, name, func(w *world, p shardedProcess) {
			lease := w.lock(p.Mutex(p.name).With(redlatch.LockOptions{Expiry: time.Second, ExtensionCadence: tt.cadence}))
			w.nodes[0].Pause()
			w.awaitEnd(lease)
			w.wantEnded(lease, tt.cause...)
		})
	}
}

// Each caller has another TTL, so no attempt lasts long before it is replaced.
func TestOutageIsNoticedAlthoughWaitersComeAndGo(t *testing.T) {
	run(t, 1, func(w *world) {
		w.lock(w.newProcess().mutex())
		p := w.newProcess()
		time.AfterFunc(50*ms, w.nodes[0].Pause)

		errs := make([]error, 6)
		concurrently(len(errs), func(i int) {
			delay := time.Duration(i) * 100 * ms
			time.Sleep(delay)
			errs[i] = errorOf(w.withTTL(p.mutex(), time.Minute+delay).Lock(w.withTimeout(150 * ms)))
		})
		w.wantError(errs[0], context.DeadlineExceeded, redlatch.ErrNotAcquired)
		w.wantError(errs[5], context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
	})
}

// The release shares its batch with a script that the node has not cached, and the pool has no connection for the
// second trip. The whole batch is sent again, and the release then finds the lock gone.
func TestSecondTripAfterNoScriptCausesNoFalseLoss(t *testing.T) {
	runKinds(t, allKinds, func(w *world, k kind) {
		pool := &busyForEval{}
		p := w.newProcessOn(adaptEach(func(c *conn) core.Scripter {
			pool.Link = c.link
			return pool
		}), redlatch.Options{})
		w.wantFree(k.lock(p))
		lease := w.lock(k.lock(p))
		other := w.lock(p.Mutex("other"))

		// While the node is paused, calls fill all the batches in flight, and the next two have to share one.
		w.nodes[0].Pause()
		var wg sync.WaitGroup
		inOrder := func(f func() error) {
			wg.Go(func() { w.wantNoError(f()) })
			time.Sleep(ms)
		}
		for i := range tuning.MaxBatchesInFlight {
			inOrder(func() error { _, err := p.Mutex(fmt.Sprint(i)).TryLock(w.ctx); return err })
		}
		inOrder(func() error { return lease.Release(w.ctx) })
		inOrder(func() error { return errorOf(p.OwnedLock("uncached").Acquire(w.ctx, "alice", expiry, nil)) })
		pool.isBusy.Store(true)
		w.nodes[0].Resume()

		wg.Wait()
		wantEqual(w, "a second trip has failed", !pool.isBusy.Load(), true)
		w.release(other)
	}, 1)
}

// A busyForEval client has no free connection for the next pipeline of EVAL after isBusy is set.
type busyForEval struct {
	*sim.Link
	isBusy atomic.Bool
}

func (c *busyForEval) Pipeline(ctx context.Context, calls []core.Call) ([]any, error) {
	if calls[0].Command == "EVAL" && c.isBusy.Swap(false) {
		return nil, core.ErrPoolExhausted
	}
	return c.Link.Pipeline(ctx, calls)
}
