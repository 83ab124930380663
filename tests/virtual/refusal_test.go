package virtual_test

// These tests are about what an error says when a lock is not acquired.

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/tests/sim"
)

func (w *world) newLabeledProcess(label string) *process {
	return w.newProcessWith(redlatch.Options{Label: label})
}

// wantRefusal checks how the errors of TryLock, and of a Lock that gives up at once, end.
func (w *world) wantRefusal(l redlatch.Locker, want string) {
	w.Helper()
	_, lockErr := l.Lock(w.withTimeout(fewRoundTrips))
	for _, err := range []error{lockErr, w.tryLockError(l)} {
		if !errors.Is(err, redlatch.ErrNotAcquired) || !strings.HasSuffix(err.Error(), ": "+want) {
			w.Errorf("got the error %v, want ErrNotAcquired with the message %s", err, want)
		}
	}
}

func (k kind) heldBy() string {
	if k.name == reader.name {
		return "held for reading by"
	}
	return "held by"
}

func TestRefusalNamesTheHolderAndItsTimeLeft(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		holder, other := w.newLabeledProcess("web-1/4711"), w.newProcess()
		w.lock(k.lock(holder))
		w.wantRefusal(k.rival(holder), k.heldBy()+" this process (expires in 30s, unless it is extended)")

		holder.kill()
		time.Sleep(8 * time.Second)
		w.wantBusy(k.rival(other))
		wantEqual(w, "calls per node", other.conns[0].calls(anyScript)-other.conns[0].calls("mark"), 1)
		w.wantRefusal(k.rival(other), k.heldBy()+` "web-1/4711" (expires in 22s, unless it is extended)`)
	})
}

func TestRefusalSaysThatAnOwnedLockMayBeRenewed(t *testing.T) {
	run(t, 1, func(w *world) {
		w.own(w.newLabeledProcess("runner"), "alice", time.Minute)
		w.wantRefusal(w.newProcess().mutex(),
			`held as an owned lock, acquired by "runner" (expires in 1m0s, unless it is renewed)`)
	})
}

func TestRefusalCountsTheTimeLeftFromWhenLockReturns(t *testing.T) {
	run(t, 1, func(w *world) {
		w.nodes[0].storeForeignHolder(mutex, expiry)
		_, err := w.newProcessWith(rarelyPolls).mutex().Lock(w.withTimeout(20 * time.Second))
		time.Sleep(5 * time.Second)
		w.wantMessage(err, "deadline exceeded after 20s: held by another library (expires in 10s,")
	})
}

func TestRefusalTellsPlaceholdersFromHolders(t *testing.T) {
	runAllKinds(t, func(w *world, k kind) {
		holder, other := w.newLabeledProcess("web"), w.newProcess()
		lease := w.lock(redlatch.HoldAtLeast(k.lock(holder), time.Minute))
		w.release(lease)
		w.wantRefusal(k.rival(other), `released by "web", but locked for another 1m0s (minimum hold time)`)
		time.Sleep(time.Minute)

		lease = w.lock(k.lock(holder))
		w.mustSucceed(admin.Revoke(w.ctx, k.lock(other), w.nodes[0].holders(k)[0]))
		w.wantRefusal(k.rival(other), `revoked from "web", but still locked for another 30s`)

		w.waitAndDie(w.newLabeledProcess("next"), k.rival)
		_ = lease.Release(w.ctx) // it may report the revocation
		w.wantRefusal(k.rival(other), `reserved for "next", whose turn has come`)
	})
}

func TestRefusalNamesTheFirstWaiterIfThereIsRoom(t *testing.T) {
	const want = `awaited by "first", which is ahead in the queue`
	runOn1And3(t, func(w *world) {
		w.lock(w.newProcess().reader())
		w.wait(w.newLabeledProcess("first").writer())
		w.wait(w.newProcess().writer())
		w.wantRefusal(w.newProcess().reader(), want)
	})
	runNamed(t, "permits", 1, func(w *world) {
		w.lock(w.newLabeledProcess("web").permits(2, 3))
		w.wait(w.newLabeledProcess("first").permits(3, 3))
		w.wantRefusal(w.newProcess().permits(1, 3), want)
		w.wantRefusal(w.newProcess().permits(2, 3),
			`too few permits are free; some are held by "web" (expires in 30s, unless it is extended)`)
	})
}

func TestRefusalNamesThisProcessWhenItsOwnQueueHasTheLock(t *testing.T) {
	run(t, 1, func(w *world) {
		lease, p := w.lock(w.newProcess().mutex()), w.newProcess()
		first, second := w.wait(p.mutex()), w.wait(p.mutex())
		w.release(lease)
		second.cancel()
		first.granted(noDelay)
		w.wantMessage(second.result(noDelay), "held by this process")
	})
}

func TestRefusalSaysIfOnlyAMinorityNamesTheHolder(t *testing.T) {
	run(t, 3, func(w *world) {
		w.nodes[0].Crash(sim.KeepAll)
		w.nodes[1].storeForeignHolder(mutex, time.Minute)
		w.wantMessage(w.tryLockError(w.newProcess().mutex()), "held by another library", "according to 1 of 3 nodes")
	})
	run(t, 5, func(w *world) {
		for i, label := range []string{"leftover", "web", "web"} {
			w.nodes[i].do("SET", "m", strings.Repeat("0", 32)+":"+label, "PX", "60000")
		}
		p := w.newProcess()
		for range 5 { // the replies arrive in any order
			w.wantMessage(w.tryLockError(p.mutex()), `held by "web"`, "according to 2 of 5 nodes")
		}
	})
}

func TestRefusalShowsNothingButAQuotedAndBoundedLabel(t *testing.T) {
	id := strings.Repeat("0", 32)
	run(t, 1, func(w *world) {
		w.allowsPersistentKey = true
		p := w.newProcess()
		for value, want := range map[string]string{
			"s3cret":                            "held by another library",
			"\xff\x00":                          "held by another library",
			"revoked:s3cret":                    "revoked from another library, but still locked",
			id:                                  "held by another client",
			id + ":\x1b[2J\"\xff":               `held by "\x1b[2J\"\xff"`,
			id + ":" + strings.Repeat("x", 1e4): fmt.Sprintf(`held by "%s..."`, strings.Repeat("x", 100)),
			"owned:" + id + ":runner":           `held as an owned lock, acquired by "runner"`,
		} {
			w.nodes[0].do("SET", "m", value)
			w.wantRefusal(p.mutex(), want)
		}
		w.nodes[0].do("DEL", "m")
	})
}
