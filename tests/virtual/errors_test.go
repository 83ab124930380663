package virtual_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/tests/sim"
)

const (
	wrongPassword = sim.ReplyError("WRONGPASS invalid username-password pair or user is disabled.")
	outOfMemory   = sim.ReplyError("OOM command not allowed when used memory > 'maxmemory'.")
)

var nodeErrors = []struct {
	name      string
	fault     fault
	temporary bool
}{
	{"connection refused", failWith(errRefused), true},
	{"connection broken", failWith(errBroken), true},
	{"application's dialer", failWith(fmt.Errorf("DNS lookup: %w", errRefused)), true},
	{"application's hook", failWith(errors.New("STS token has expired")), true},
	{"proxy cannot connect", replyWith(sim.ReplyError("ERR Connection refused")), true},
	{"LOADING", replyWith(sim.ReplyError("LOADING Redis is loading the dataset in memory")), true},
	{"READONLY", replyWith(sim.ReplyError("READONLY You can't write against a read only replica.")), true},
	{"OOM", replyWith(outOfMemory), true},
	{"WRONGPASS", failWith(wrongPassword), false},
	{"NOPERM", replyWith(sim.ReplyError("NOPERM this user has no permissions to run the 'evalsha' command")), false},
}

// Checks docs/guarantees.md#errors-say-what-happened.
func TestFailingNodesAreNotMistakenForContention(t *testing.T) {
	for _, tt := range nodeErrors {
		runNamedKinds(t, tt.name, []kind{mutex, permit}, func(w *world, k kind) {
			for _, adapt := range adapters {
				p := w.newProcessOn(adapt, redlatch.Options{})
				p.inject(anyScript, always, tt.fault)
				w.wantError(w.tryLockError(k.lock(p)), errNode)

				err := w.wait(k.lock(p)).result(claimWindow)
				w.wantError(err, errNode)
				var nodeErr *redlatch.NodeError
				wantEqual(w, "Temporary", errors.As(err, &nodeErr) && nodeErr.Temporary(), tt.temporary)
				w.mustSucceed(p.Close())
			}
		}, 1, 3)
	}
}

func TestWaitForReadyWaitsOutOnlyTemporaryFailures(t *testing.T) {
	for _, tt := range nodeErrors {
		runNamed(t, tt.name, 1, func(w *world) {
			p := w.newProcess()
			recoverNode := p.inject("acquire", always, tt.fault)
			call := w.wait(redlatch.WaitForReady(p.mutex()))
			if !tt.temporary {
				w.wantError(call.result(noDelay), errNode)
				return
			}

			limited := w.wait(redlatch.Within(redlatch.WaitForReady(p.Mutex("other")), time.Second))
			w.wantError(limited.result(time.Second), errNode, context.DeadlineExceeded)
			time.Sleep(3 * time.Second)
			recoverNode()
			w.release(call.granted(3 * tuning.MaxBackoff))
		})
	}
}

func TestWaitForReadyReportsTheLastFailureIfItsContextEndsDuringAnAttempt(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		recoverNode := p.inject("acquire", always, replyWith(outOfMemory))
		limited := w.wait(redlatch.Within(redlatch.WaitForReady(p.mutex()), time.Second))
		recoverNode()
		p.inject("acquire", always, delayRequest(2*time.Second))
		w.inspect(p.mutex()) // a reply makes the client forget the node's failure

		err := limited.result(time.Second)
		w.wantError(err, errNode, context.DeadlineExceeded)
		w.wantMessage(err, "OOM")
	})
}

func TestWaitForReadyReportsContentionOnceTheNodesHaveRecovered(t *testing.T) {
	run(t, 1, func(w *world) {
		w.lock(w.newProcess().mutex())
		p := w.newProcess()
		p.inject("acquire", once, failWith(errRefused))
		_, err := redlatch.WaitForReady(p.mutex()).Lock(w.withTimeout(time.Second))
		w.wantError(err, redlatch.ErrNotAcquired, context.DeadlineExceeded)
	})
}

func TestWaiterStopsWhenItsRedisClientIsClosed(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		w.lock(k.rival(w.newProcess()))
		p := w.newProcess()
		next := w.wait(redlatch.WaitForReady(k.lock(p)))
		p.inject(anyScript, always, failWith(core.ErrClosed))
		w.wantError(next.result(maxPoll+fewRoundTrips), errNode, redlatch.ErrClosed)

		time.Sleep(time.Minute)
		wantEqual(w, "tries to leave the queue", p.calls("release"), len(w.nodes))
	})
}

func TestErrorNamesOnlyTheNodesThatFailed(t *testing.T) {
	for name, setUpFirst := range map[string]func(*conn){
		"healthy": func(*conn) {},
		"slow":    func(c *conn) { c.setRoundTrip(time.Second) },
		"down":    func(c *conn) { c.inject(anyScript, always, failWith(errRefused)) },
	} {
		runNamed(t, "the first is "+name, 3, func(w *world) {
			p := w.newProcess()
			setUpFirst(p.conns[0])
			p.conns[1].inject(anyScript, always, failWith(wrongPassword))
			p.conns[2].inject(anyScript, always, failWith(wrongPassword))

			err := w.wait(redlatch.WaitForReady(p.mutex())).result(claimWindow)
			w.wantNodeError(err, `mutex "m"`, "node 1 (redis-1): WRONGPASS", "node 2 (redis-2): WRONGPASS")
			wantEqual(w, "node 0 is blamed", strings.Contains(err.Error(), "node 0"), false)
		})
	}
}

func TestInterruptedCallBlamesOnlySilentNodes(t *testing.T) {
	run(t, 3, func(w *world) {
		p := w.newProcess()
		w.nodes[1].Pause()
		w.nodes[2].Pause()

		_, err := p.mutex().Lock(w.withTimeout(time.Second))
		w.wantError(err, context.DeadlineExceeded, errNode, redlatch.ErrNoReply)
		w.wantMessage(err, "node 1", "node 2")
		wantEqual(w, "node 0 is blamed", strings.Contains(err.Error(), "node 0"), false)
	})
}

func TestCallThatIsCanceledInFlightBlamesNoHealthyNode(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		p := w.newProcess()
		ctx, cancel := context.WithCancel(w.ctx)
		p.inject("acquire", once, delayReply(20*ms))
		time.AfterFunc(10*ms, cancel)
		_, err := k.lock(p).Lock(ctx)
		w.wantError(err, context.Canceled)
	})
}

func TestShortLeaseBlamesAHungNode(t *testing.T) {
	run(t, 1, func(w *world) {
		lease := w.lock(w.newProcessWith(redlatch.Options{Expiry: 150 * ms}).mutex())
		w.nodes[0].Pause()
		defer w.nodes[0].Resume()

		w.awaitEnd(lease)
		w.wantError(context.Cause(lease.Context()), redlatch.ErrLost, errNode, redlatch.ErrNoReply)
	})
}

func TestPermissionErrorNamesTheCommandAndTheKeys(t *testing.T) {
	run(t, 1, func(w *world) {
		p := w.newProcess()
		p.inject("acquire", always, func(b batch) ([]any, error) {
			head, _, _ := strings.Cut(b.calls[0].source, "redis.call('HMGET'")
			return replyWith(sim.ReplyError(fmt.Sprintf( // as Redis 7.0 words it
				"ERR The user executing the script can't run this command or subcommand "+
					"script: %040d, on @user_script:%d.",
				0, 1+strings.Count(head, "\n"))))(b)
		})
		w.wantMessage(w.tryLockError(p.mutex()), "HMGET",
			`"m" "m{m}:redlatch:state" "m{m}:redlatch:queue" "m{m}:redlatch:waiters" "m{m}:redlatch:tombstones"`)
	})
}

func TestKeyOfTheWrongTypeIsReportedAtOnce(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		w.doAll("SET", k.stateKey(), "another program's data", "PX", "60000")
		err := w.wait(redlatch.WaitForReady(k.lock(w.newProcess()))).result(noDelay)
		w.wantNodeError(err, "WRONGTYPE", k.holdersKey, k.stateKey())
	})
}

func TestMalformedReplyIsNeverAGrant(t *testing.T) {
	one := int64(1)
	for _, reply := range []any{nil, "OK", []any{}, []any{"1"}, int64(7), []any{one, one, one, one, one, one}} {
		runNamed(t, fmt.Sprint(reply), 1, func(w *world) {
			p := w.newProcess()
			p.inject(anyScript, always, replyWith(reply))
			w.wantError(w.tryLockError(p.mutex()), errNode, redlatch.ErrInvalid)

			_, err := admin.Inspect(w.ctx, p.mutex())
			w.wantError(err, errNode, redlatch.ErrInvalid)
			_, err = p.OwnedLock("m").Get(w.ctx)
			w.wantError(err, errNode, redlatch.ErrInvalid)
		})
	}
}

func TestPingReportsWhetherLocksWork(t *testing.T) {
	for name, trouble := range map[string]sim.Fault{"full": sim.OutOfMemory, "read-only": sim.NodeDemoted} {
		runNamed(t, name, 3, func(w *world) {
			p := w.newProcess()
			concurrently(5, func(int) { w.wantNoError(p.Ping(w.ctx)) })
			time.Sleep(fewRoundTrips)
			w.wantNoKeys()

			w.nodes[0].StartRejecting(trouble)
			w.wantNoError(p.Ping(w.ctx))
			w.nodes[1].StartRejecting(trouble)
			w.wantError(p.Ping(w.ctx), errNode)

			w.cluster.Heal()
			w.mustSucceed(p.Shutdown(w.ctx))
			w.wantError(p.Ping(w.ctx), redlatch.ErrClosed)
		})
	}
}

// The nearby node refuses long before the others can reply, which must not make them look silent.
func TestTryLockReportsContentionIfAMajorityIsDistant(t *testing.T) {
	run(t, 3, func(w *world) {
		w.lock(w.newProcess().mutex())
		p := w.newProcess()
		p.conns[1].setRoundTrip(200 * ms)
		p.conns[2].setRoundTrip(200 * ms)
		w.wantBusy(p.mutex())
	})
}
