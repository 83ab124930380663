package virtual_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
)

// Each case first uses a lock, in the way that commit bb43f905 did when testdata/format1.json was recorded. It then
// replaces the keys with the recorded ones, and uses those.
//
// Never record that file again: it stands for what users have stored. A new format needs a migration that opens it.
func TestFormat1StaysReadable(t *testing.T) {
	twoPermits := func(p *process) redlatch.Locker { return p.permits(2, 3) }
	for _, k := range []kind{mutex, writer, reader, {permit.name, twoPermits, twoPermits, "m", permit.keyPrefix}} {
		for name, test := range map[string]func(*world, kind){
			"held":              testStoredHolderAndWaiter,
			"minimum hold time": testStoredMinimumHoldTime,
			"revoked":           testStoredRevocation,
			"reserved":          testStoredReservation,
		} {
			runNamed(t, k.name+", "+name, 1, func(w *world) { test(w, k) })
		}
	}
	runNamed(t, "owned lock", 1, testStoredOwnedLock)
	runNamed(t, "restart guard", 1, testStoredGuard)
	runNamed(t, "prefix and braces", 1, testStoredNames)
}

// storedTTL is shorter than an extension.
const storedTTL = 20 * time.Second

func testStoredHolderAndWaiter(w *world, k kind) {
	holder, waiter, n := w.newLabeledProcess("holder"), w.newLabeledProcess("waiter"), w.nodes[0]
	released, _ := w.lockWithStrayCopy(holder, k.lock(holder))
	w.mustSucceed(released.Confirm(w.ctx))
	w.release(released)
	lease := w.lock(w.withTTL(k.lock(holder), time.Second))
	w.mustSucceed(lease.Extend(w.ctx, storedTTL))
	w.wait(k.rival(waiter))
	w.loadFormat1()

	p, lastToken := w.newProcess(), n.token(k)
	state := w.wantListed(k.lock(p), "holder holds; waiter waits")
	stored, waiterID := state.Holders[0], state.Waiters[0].ID
	wantBetween(w, "the time left", time.Until(stored.Until), storedTTL-time.Second, storedTTL)
	switch k.name {
	case permit.name:
		wantEqual(w, "the permits, slot and limit", fmt.Sprint(stored.Permits, stored.Slot, state.Limit), "2 0 3")
	case mutex.name, writer.name:
		wantEqual(w, "the token", stored.Token, lastToken)
	}
	w.wantBusy(k.rival(p))

	releasedID := n.list("ZRANGE", k.keyPrefix+"tombstones", "0", "0")[0]
	wantEqual(w, "the reply to a released ID", fmt.Sprint(holder.repeatAs(releasedID, "acquire")), "[0]")

	holder.repeatAs(stored.ID, "extend")
	wantBetween(w, "the time left", time.Until(w.onlyHolder(k.lock(p)).Until), expiry-time.Second, expiry)

	w.stepClocks(-time.Minute) // so that only the stored token can make the next one higher
	holder.repeatAs(stored.ID, "release")
	w.wantListed(k.lock(p), "waiter is notified")
	waiter.repeatAs(waiterID, "acquire")
	w.wantListed(k.lock(p), "waiter holds")
	wantEqual(w, "the token has risen", n.token(k) > lastToken, true)

	holder.repeatAs(waiterID, "release")
	w.wantFree(k.rival(p))
}

func testStoredMinimumHoldTime(w *world, k kind) {
	w.release(w.lock(redlatch.HoldAtLeast(k.lock(w.newLabeledProcess("holder")), storedTTL)))
	w.loadFormat1()
	w.wantKeptFor(storedTTL, k, "holder has released")
}

func testStoredRevocation(w *world, k kind) {
	l := k.lock(w.newLabeledProcess("holder"))
	w.lock(w.withTTL(l, storedTTL))
	w.revoke(l)
	w.loadFormat1()
	w.wantKeptFor(storedTTL, k, "holder is revoked")
}

func testStoredReservation(w *world, k kind) {
	lease, waiter := w.lock(k.rival(w.newLabeledProcess("holder"))), w.newLabeledProcess("waiter")
	w.waitAndDie(waiter, k.lock)
	w.release(lease)
	w.loadFormat1()
	w.wantKeptFor(claimWindow, k, "waiter is notified")
}

func testStoredOwnedLock(w *world) {
	const data = "notes, é"
	w.mustSucceed(errorOf(w.newLabeledProcess("holder").owned().Acquire(w.ctx, "alice", storedTTL, []byte(data))))
	w.loadFormat1()

	p, lastToken := w.newProcess(), w.nodes[0].token(mutex)
	w.wantListed(p.mutex(), "holder holds")
	w.wantError(errorOf(p.owned().TryAcquire(w.ctx, "bob", time.Minute, nil)), redlatch.ErrNotAcquired)

	record, err := p.owned().Renew(w.ctx, "alice", time.Minute)
	w.mustSucceed(err)
	wantEqual(w, "the data and token", fmt.Sprint(string(record.Data), record.Token), fmt.Sprint(data, lastToken))
	wantBetween(w, "the TTL", w.nodes[0].ttl("m"), time.Minute-time.Second, time.Minute)

	w.stepClocks(-time.Minute)
	w.mustSucceed(p.owned().Release(w.ctx, "alice"))
	wantEqual(w, "the token has risen", w.own(p, "bob", time.Second).Token > lastToken, true)
}

func testStoredGuard(w *world) {
	time.Sleep(2 * expiry)
	w.lock(w.newGuardedProcess(expiry).mutex())
	w.loadFormat1()
	w.wantBusy(w.newGuardedProcess(expiry).mutex())
	w.wantGuardMismatch(w.newProcess().mutex())
}

func testStoredNames(w *world) {
	opts := redlatch.Options{KeyPrefix: "app:", Label: "-"}
	names := []string{"plain", "{tag}name", "open{", "close}", "empty{}"}
	w.lockEach(w.newProcessWith(opts), names)
	w.loadFormat1()

	for _, l := range w.newProcessWith(opts).mutexes(names...) {
		wantEqual(w, l.Name()+" has a token", w.onlyHolder(l).Token > 0, true)
		w.wantBusy(l)
	}
}

// loadFormat1 kills every process, and gives the node the keys and the time that were recorded for this test. It
// checks that the processes had stored the same keys and fields.
func (w *world) loadFormat1() {
	w.Helper()
	var recordings map[string]struct {
		Time     time.Time
		Commands [][]string
	}
	file, err := os.ReadFile("testdata/format1.json")
	w.mustSucceed(err)
	w.mustSucceed(json.Unmarshal(file, &recordings))
	recording := recordings[strings.ReplaceAll(path.Base(w.Name()), "_", " ")]

	time.Sleep(fewRoundTrips)
	for _, p := range w.processes {
		p.kill()
	}
	w.allowsOverlap, w.longestTTL = true, time.Hour
	n := w.nodes[0]
	storedToday := n.describeKeys()

	n.do("FLUSHALL")
	n.Step(recording.Time.Sub(n.Clock.Now()))
	for _, command := range recording.Commands {
		n.do(command...)
	}
	wantEqual(w, "the keys", strings.Join(storedToday, "\n"), strings.Join(n.describeKeys(), "\n"))
}

// repeatAs runs the process's last call of a script again, for another ID, and returns the reply. No other way lets
// today's scripts act for a lease that they have not granted.
func (p *process) repeatAs(id, script string) any {
	calls := p.sentCalls(script)
	last := calls[len(calls)-1]
	keys, args := last.original.Keys, last.original.Args
	eval := []string{"EVAL", last.source, strconv.Itoa(len(keys))}
	return last.node.do(slices.Concat(eval, keys, []string{id}, args[1:])...)
}

// wantListed ends the test unless want describes the lock's holders and waiters.
func (w *world) wantListed(l redlatch.Locker, want string) *admin.State {
	w.Helper()
	state := w.inspect(l)
	var entries []string
	for _, h := range state.Holders {
		switch {
		case h.Released:
			entries = append(entries, h.Label+" has released")
		case h.Revoked:
			entries = append(entries, h.Label+" is revoked")
		default:
			entries = append(entries, h.Label+" holds")
		}
	}
	for _, waiter := range state.Waiters {
		if waiter.Notified {
			entries = append(entries, waiter.Label+" is notified")
		} else {
			entries = append(entries, waiter.Label+" waits")
		}
	}
	if got := strings.Join(entries, "; "); got != want {
		w.Fatalf("Inspect: got %q, want %q", got, want)
	}
	return state
}

// wantKeptFor checks how the lock is listed, and that it keeps others out for about d.
func (w *world) wantKeptFor(d time.Duration, k kind, listed string) {
	w.Helper()
	const margin = 100 * ms
	p := w.newProcess()
	w.wantListed(k.lock(p), listed)
	time.Sleep(d - margin)
	w.wantBusy(k.rival(p))
	time.Sleep(2 * margin)
	w.wantFree(k.rival(p))
}
