package virtual_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/script"
)

// eager waiters are granted a lock by message, and rely on it.
var eager = redlatch.Options{GrantByMessage: true, MinBusyWait: patient.MinBusyWait, MaxBusyWait: patient.MaxBusyWait}

// eachOnOne runs a test for each kind of lock, on one node.
func eachOnOne(t *testing.T, body func(w *world, k kind)) {
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) { in(t, 1, func(w *world) { body(w, k) }) })
	}
}

// A waiter has the lock without another question: with a token, a slot, and a deadline that counts from its first question.
func TestGrantByMessage(t *testing.T) {
	eachOnOne(t, func(w *world, k kind) {
		var asked atomic.Int64
		first := w.take(k.next(w.new()).Lock)
		came := time.Now()
		next := w.wait(k.lock(w.client(eager, counting("acquire", &asked))).Lock)
		time.Sleep(time.Second)
		before := asked.Load()
		w.free(first)
		lease := next.within(0, "the message is the grant")
		if n := asked.Load() - before; n != 0 || w.stats.Given.Load() != 1 {
			w.Errorf("the waiter has asked %d times more, and %d grants were sent; want none, and one", n, w.stats.Given.Load())
		}
		if got := lease.Token(); k.name == "reader" && got != 0 || k.name != "reader" && got <= first.Token() || lease.Slot() != first.Slot() {
			w.Errorf("got the token %d and slot %d after %d and %d", got, lease.Slot(), first.Token(), first.Slot())
		}
		if got, want := lease.ValidUntil().Sub(came), expiry-expiry/100-2*time.Millisecond; got != want {
			w.Errorf("the lease is valid until %v after the waiter came, want %v", got, want)
		}
		time.Sleep(cadence / 2)
		w.refused(k.next(w.new()).TryLock, "the node keeps the hold for more than a claim time")
		time.Sleep(2 * expiry)
		w.held(lease, "it is extended")
		w.free(lease)
	})
}

// One release lets in several waiters, of which one asks just then. Each has a token of its own.
func TestTokensOfPermitsGrantedTogether(t *testing.T) {
	in(t, 1, func(w *world) {
		w.put(permit, w.Nodes[0], time.Hour)
		first := w.wait(w.client(eager).semaphore(1).Acquire)
		w.do(w.Nodes[0], "DEL", "m")
		second := w.take(w.client(patient).semaphore(2).Acquire)
		lease := first.within(0, "the newcomer's script has granted it")
		if w.stats.Given.Load() != 1 || second.Token() <= lease.Token() || second.Slot() == lease.Slot() {
			w.Errorf("got the tokens %d and %d, the slots %d and %d, and %d grants by message", lease.Token(), second.Token(), lease.Slot(), second.Slot(), w.stats.Given.Load())
		}
		w.free(lease, second)
	})
}

// The message comes when the hold has ended, and somebody else has the lock. It is no grant then.
func TestLateMessageGrantsNothing(t *testing.T) {
	eachOnOne(t, func(w *world, k kind) {
		first := w.take(k.next(w.new()).Lock)
		late := w.wait(k.lock(w.client(redlatch.Options{GrantByMessage: true, Expiry: time.Second, MinBusyWait: time.Hour, MaxBusyWait: time.Hour},
			func(tp *tap) { tp.told = func() { time.Sleep(2 * time.Second) } })).Lock)
		w.free(first)
		time.Sleep(time.Second)
		other := w.take(k.next(w.new()).TryLock)
		time.Sleep(2 * time.Second)
		if late.in() != nil || w.stats.Given.Load() != 1 {
			w.Fatalf("the waiter has %v beside another holder, after %d grants by message", late.in(), w.stats.Given.Load())
		}
		w.free(other)
		w.free(late.within(3*time.Second, "it waits on"))
	})
}

// The machine of five waiters dies. The first one is granted the lock, and the others are only called: they came long ago by then.
func TestDeadWaitersCostOneExpiry(t *testing.T) {
	in(t, 1, func(w *world) {
		lease := w.take(w.new().mutex().Lock)
		for range 5 {
			dead := w.client(eager)
			w.wait(dead.mutex().Lock)
			dead.Kill()
		}
		next := w.wait(w.new().mutex().Lock)
		w.free(lease)
		began := time.Now()
		w.free(next.within(expiry+4*claim+2*maxPoll, "a crash costs one Expiry"))
		if took := time.Since(began); took < expiry-time.Second || w.stats.Given.Load() != 1 {
			w.Errorf("the next one had the lock after %v and %d grants by message, want an Expiry and one", took, w.stats.Given.Load())
		}
	})
}

// A process that was killed listens no more, and its waiter is only called.
func TestKilledWaiterIsGrantedNothing(t *testing.T) {
	eachOnOne(t, func(w *world, k kind) {
		lease, killed := w.take(k.next(w.new()).Lock), w.user(k, "killed")
		killed.run(killed.Acquire(0, 1, 0, script.Ticket{Name: killed.Ticket(claim, expiry, "nobody listens")}))
		w.free(lease)
		if got := fmt.Sprint(w.holders(k, w.Nodes[0])); got != "[called killed]" {
			w.Errorf("the node has %s, want the waiter called", got)
		}
	})
}

// Goroutines that pass a lock on need a run of tokens, which a message does not have.
func TestHotLockIsNotGrantedByMessage(t *testing.T) {
	in(t, 1, func(w *world) {
		first, c := w.take(w.new().mutex().Lock), w.client(eager)
		alone, second, third := w.wait(c.mutex().Lock), w.wait(c.mutex().Lock), w.wait(c.mutex().Lock)
		w.free(first)
		w.free(alone.within(0, "nobody was behind it when it came"))
		w.free(second.within(near, "it is called"))
		w.free(third.within(near, "it is handed the lock"))
		if n := w.stats.Given.Load(); n != 1 || third.in().Token() != second.in().Token()+1 {
			w.Errorf("got %d grants by message and the tokens %d and %d, want one, and a run", n, second.in().Token(), third.in().Token())
		}
	})
}
