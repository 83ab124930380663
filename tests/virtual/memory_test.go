package virtual_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/redigo"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/owned"
)

const (
	garbage       = '#' // what a request's memory is overwritten with
	slowRoundTrip = time.Second
)

// A request provides arguments that are valid only until its handler returns, as in Fiber.
type request struct {
	ctx     context.Context
	buffers [][]byte
}

func (r *request) bytes(s string) []byte {
	buffer := []byte(s)
	r.buffers = append(r.buffers, buffer)
	return buffer
}

func (r *request) string(s string) string { return unsafe.String(&r.bytes(s)[0], len(s)) }

// serve calls handler, and then cancels the request's context and overwrites its memory.
func (w *world) serve(handler func(r *request)) {
	ctx, cancel := context.WithCancel(w.ctx)
	r := &request{ctx: ctx}
	handler(r)

	cancel()
	for _, buffer := range r.buffers {
		for i := range buffer {
			buffer[i] = garbage
		}
	}
}

// A pooledContext has the values of whichever request is using it, as in gin.
type pooledContext struct {
	context.Context
	current atomic.Pointer[context.Context]
}

func (c *pooledContext) use(ctx context.Context) { c.current.Store(&ctx) }
func (c *pooledContext) Value(key any) any       { return (*c.current.Load()).Value(key) }

// congestSlowNode uses up the batches that p may have in flight to the third node, so that its next calls are queued.
func (w *world) congestSlowNode(p *process) {
	for range tuning.MaxBatchesInFlight {
		go admin.Inspect(w.ctx, p.Mutex("other"))
		time.Sleep(ms)
	}
}

// wantQueuedCalls checks that the third node has yet to get the named script from p, and whether it gets it later.
func (w *world) wantQueuedCalls(p *process, script string, wantSent bool) {
	w.Helper()
	wantEqual(w, "calls to the slow node so far", p.conns[2].calls(script), 0)
	time.Sleep(3 * slowRoundTrip)
	wantEqual(w, "the slow node has got the call", p.conns[2].calls(script) > 0, wantSent)
}

// reuseName returns a test in which a request creates a lock's local queue, and ends while another caller waits in it.
func reuseName(k kind, lock func(p *process, name string) redlatch.Locker) func(*world, *process) {
	return func(w *world, p *process) {
		rival := k.rival(w.newProcess())
		holder := w.lock(rival)
		var second *waiter
		w.serve(func(r *request) {
			first := w.wait(lock(p, r.string("m")))
			second = w.wait(lock(p, "m"))
			first.cancel()
			w.wantError(first.result(timeout), redlatch.ErrNotAcquired, context.Canceled)
		})
		time.Sleep(2 * maxPoll)
		w.wantWaiting(second)
		w.release(holder)
		w.release(second.granted(timeout))

		var lease *redlatch.Lease
		w.serve(func(r *request) {
			var err error
			lease, err = lock(p, r.string("m")).TryLock(r.ctx)
			w.mustSucceed(err)
		})
		w.serve(func(r *request) { w.wantNoError(lease.Confirm(r.ctx)) })
		w.wantBusy(rival)
		w.serve(func(r *request) { w.wantNoError(lease.Release(r.ctx)) })
	}
}

func reuseRevokedID(revoke func(context.Context, admin.Lock, string) error) func(*world, *process) {
	return func(w *world, p *process) {
		w.lock(w.newProcess().mutex())
		id := w.nodes[2].holders(mutex)[0]
		w.congestSlowNode(p)
		w.serve(func(r *request) { w.wantNoError(revoke(r.ctx, p.Mutex(r.string("m")), r.string(id))) })
		w.wantQueuedCalls(p, "revoke", true)
	}
}

func reuseOwnerAndData(
	acquire func(*owned.Lock, context.Context, string, time.Duration, []byte) (owned.Record, error),
) func(*world, *process) {
	return func(w *world, p *process) {
		var record owned.Record
		w.serve(func(r *request) {
			var err error
			record, err = acquire(p.OwnedLock(r.string("m")), r.ctx, r.string("alice"), time.Minute, r.bytes(secret))
			w.mustSucceed(err)
		})
		w.wantOwner(record)
	}
}

// In each case, the process has an observer and a slow third node. Neither may ever see a request's overwritten memory.
// Checks docs/guarantees.md#locks-keep-to-their-own-keys.
func TestCallerMayReuseItsMemory(t *testing.T) {
	for name, test := range map[string]func(w *world, p *process){
		"Mutex":   reuseName(mutex, func(p *process, name string) redlatch.Locker { return p.Mutex(name) }),
		"RWMutex": reuseName(writer, func(p *process, name string) redlatch.Locker { return p.RWMutex(name) }),
		"RLocker": reuseName(reader, func(p *process, name string) redlatch.Locker { return p.RWMutex(name).RLocker() }),
		"Semaphore": reuseName(permit, func(p *process, name string) redlatch.Locker {
			return p.Semaphore(name, 1).Locker()
		}),
		"fixed TTL": reuseName(mutex, func(p *process, name string) redlatch.Locker {
			return p.Mutex(name).With(redlatch.LockOptions{TTL: expiry})
		}),

		"Revoke":     reuseRevokedID(admin.Revoke),
		"RevokeNow":  reuseRevokedID(admin.RevokeNow),
		"Acquire":    reuseOwnerAndData((*owned.Lock).Acquire),
		"TryAcquire": reuseOwnerAndData((*owned.Lock).TryAcquire),

		"New": func(w *world, p *process) {
			w.serve(func(r *request) {
				p = w.newProcessWith(redlatch.Options{KeyPrefix: r.string("lock:"), Label: r.string("web")})
			})
			w.wantFree(p.mutex())
		},

		"NewAt": func(w *world, _ *process) {
			var node *redigo.Scripter
			w.serve(func(r *request) { node = redigo.NewAt(nil, r.string("redis:6379")) })
			wantEqual(w, "the address", node.Addr(), "redis:6379")
		},

		"Combine": func(w *world, _ *process) {
			log := &eventLog{w: w}
			observers := []func(observe.Event){log.events.Observe}
			p := w.newProcessWith(redlatch.Options{Observer: observe.Combine(observers...)})
			clear(observers)
			w.wantFree(p.mutex())
			log.only(observe.Acquired)
		},

		"Do and election.Run": func(w *world, p *process) {
			w.serve(func(r *request) { w.wantNoError(redlatch.Do(r.ctx, p.Mutex(r.string("m")), doNothing)) })
			w.serve(func(r *request) {
				lead := func(context.Context, *redlatch.Lease) error { return errWork }
				w.wantError(election.Run(r.ctx, p.Mutex(r.string("m")), lead), errWork)
			})
		},

		"LockAll and Members": func(w *world, p *process) {
			lockers := p.mutexes("m", "other")
			lease := w.lockAll(lockers...)
			clear(lockers)
			members := lease.Members()
			members[0] = members[1]
			wantEqual(w, "the first member", lease.Members()[0].Name(), "m")
			w.wantError(errorOf(redlatch.Within(p.mutex(), timeout).Lock(lease.Context())), redlatch.ErrDeadlock)
		},

		"HeldError": func(w *world, p *process) {
			record := w.own(w.newProcess(), "alice", time.Minute)
			ctx := w.withTimeout(timeout)
			var errs [2]error
			concurrently(len(errs), func(i int) { _, errs[i] = p.owned().Acquire(ctx, "bob", time.Minute, nil) })
			for _, err := range errs {
				held := w.heldError(err)
				w.wantRecord(held.Holder, record)
				clear(held.Holder.Data)
				held.Holder.Owner = ""
			}
		},

		"Release": func(w *world, p *process) {
			w.own(w.newProcess(), "alice", time.Minute)
			w.serve(func(r *request) { w.wantNoError(p.OwnedLock(r.string("m")).Release(r.ctx, r.string("alice"))) })
			time.Sleep(3 * slowRoundTrip)
			wantEqual(w, "the slow node has the lock", w.nodes[2].exists("m"), false)
		},

		"ForceRelease": func(w *world, p *process) {
			w.own(w.newProcess(), "alice", time.Minute)
			w.congestSlowNode(p)
			w.serve(func(r *request) { w.wantNoError(errorOf(p.OwnedLock(r.string("m")).ForceRelease(r.ctx))) })
			w.wantQueuedCalls(p, "remove", true)
		},

		"Renew": func(w *world, p *process) {
			w.own(w.newProcess(), "alice", 10*time.Second)
			w.congestSlowNode(p)
			w.serve(func(r *request) { w.wantNoError(errorOf(p.owned().Renew(r.ctx, r.string("alice"), time.Minute))) })
			w.wantQueuedCalls(p, "renew", true)
			wantBetween(w, "the TTL on the slow node", w.nodes[2].ttl("m"), 50*time.Second, time.Minute)
		},

		"Renew, canceled before it returns": func(w *world, p *process) {
			w.own(w.newProcess(), "alice", 10*time.Second)
			w.congestSlowNode(p)
			ctx, cancel := context.WithCancel(w.ctx)
			defer cancel()
			p.conns[0].inject("renew", once, before(cancel))
			_, err := p.owned().Renew(ctx, "alice", time.Minute)
			wantEqual(w, "the call was canceled", errors.Is(err, context.Canceled), true)
			w.wantQueuedCalls(p, "renew", false)
		},

		"Renew, timed out": func(w *world, p *process) {
			w.own(w.newProcess(), "alice", 10*time.Second)
			w.congestSlowNode(p)
			p.conns[0].inject("renew", always, delayRequest(slowRoundTrip))
			_, err := p.owned().Renew(w.withTimeout(slowRoundTrip/2), "alice", time.Minute)
			wantEqual(w, "the call timed out", errors.Is(err, context.DeadlineExceeded), true)
			w.wantQueuedCalls(p, "renew", false)
		},

		"Context and Bind": func(w *world, p *process) {
			pooled := &pooledContext{Context: context.Background()}
			pooled.use(w.lock(p.Mutex("outer")).Context())
			lease, err := p.Mutex("job").Lock(pooled)
			w.mustSucceed(err)
			contexts := []context.Context{lease.Context(), lease.Bind(pooled)}

			pooled.use(w.lock(p.Mutex("later")).Context())
			for _, ctx := range contexts {
				_, err = redlatch.Within(p.Mutex("outer"), timeout).Lock(ctx)
				w.wantError(err, redlatch.ErrDeadlock)
				_, err = redlatch.Within(p.Mutex("later"), timeout).Lock(ctx)
				w.wantError(err, redlatch.ErrNotAcquired, context.DeadlineExceeded)
			}
		},
	} {
		runNamed(t, name, 3, func(w *world) {
			p, log := w.newObservedProcess(redlatch.Options{})
			w.wantFree(p.Mutex("other"))
			p.conns[2].setRoundTrip(slowRoundTrip)

			test(w, p)
			time.Sleep(3 * slowRoundTrip)

			for _, p := range w.processes {
				for _, call := range p.sentCalls(anyScript) {
					if words := fmt.Sprint(call.original.Keys, call.original.Args); strings.ContainsRune(words, garbage) {
						w.Fatalf("a call of %s.lua has a request's memory: %q", call.name, words)
					}
				}
			}
			for _, e := range log.of(observe.Waiting, observe.Acquired, observe.NotAcquired, observe.Released) {
				if strings.ContainsRune(e.Lock, garbage) {
					w.Fatalf("the event %q has a request's memory: %q", e.Kind, e.Lock)
				}
			}
		})
	}
}
