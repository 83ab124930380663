package virtual_test

import (
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch/internal/script"
	"github.com/redlatch/redlatch/tests/sim"
)

// The tests in this file run scripts in an order that the library hardly ever meets.

// A user runs scripts for one hold, on the first node.
type user struct {
	*world
	script.Hold
	node *sim.Link
}

func (w *world) user(k kind, id string) user {
	kinds := map[string]script.Kind{"mutex": script.Mutex, "writer": script.Writer, "reader": script.Reader, "permit": script.Permit(1)}
	return user{w, script.Hold{Kind: kinds[k.name], ID: id, Expiry: expiry, Keys: []string{k.hold, k.line}}, w.AddClient().Link(0)}
}

// run returns how a script ends; its error is "" if there is none.
func (u user) run(c script.Call) (status script.Status, err string) {
	reply, failure := c.Run(u.Context(), u.node, func() {})
	if failure != nil {
		return script.Not, failure.Error()
	}
	return reply.Status(), ""
}

// A release comes again, and puts its successor into line again. The successor has the lock by now, and keeps it.
func TestReleaseThatComesTwice(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		a, b := w.user(k, "a"), w.user(k, "b")
		successor := script.Ticket{Name: b.Ticket(claim, 0, "")}
		a.run(a.Acquire(0, 1, 0, script.Ticket{}))
		for range 3 {
			a.run(a.Release(0, "", 0, successor))
			if got, err := b.run(b.Acquire(0, 1, 0, successor)); got != script.Done {
				w.Errorf("the successor got %v, %s, want the lock", got, err)
			}
		}
		a.run(a.Release(0, "", 0, successor))
		time.Sleep(2 * claim)
		if got, err := b.run(b.Extend(0)); got != script.Done {
			w.Errorf("extended: %v, %s: the successor's hold has ended before its time", got, err)
		}
	})
}

// A node that restarted without its data gives the lock to a waiter that a release has put into its line. The waiter does not have
// it before the guard's time is over.
func TestGuardBindsTheFirstInLine(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		const guard = 20 * time.Second
		a, b := w.user(k, "a"), w.user(k, "b")
		successor := script.Ticket{Name: b.Ticket(claim, 0, "")}
		time.Sleep(time.Hour)
		a.run(a.Acquire(0, 1, guard, script.Ticket{}))
		w.lose(w.Nodes[0])
		a.run(a.Release(0, "", 0, successor))
		if got, err := b.run(b.Acquire(0, 1, guard, successor)); !strings.Contains(err, "GUARDED") {
			w.Errorf("got %v, %s from a node that has just restarted, want what the guard says", got, err)
		}
		time.Sleep(guard + time.Second)
		b.run(b.Acquire(0, 1, guard, successor)) // a mutex rests
		time.Sleep(near)
		if got, err := b.run(b.Acquire(0, 1, guard, successor)); got != script.Done {
			w.Errorf("got %v, %s when the guard's time is over, want the lock", got, err)
		}
	})
}

// A repair that comes late puts nothing back: by then its holder may count the node.
func TestLateRepair(t *testing.T) {
	for _, k := range kinds[:3] {
		in(t, 1, func(w *world) {
			a := w.user(k, "a")
			for late, want := range map[time.Duration]script.Status{-near: script.Done, near: script.Not} {
				latest := w.Nodes[0].Clock.Now().Add(-late).UnixMicro()
				if got, err := a.run(a.Repair(0, "", latest)); got != want || len(w.holders(k, w.Nodes[0])) != int(want) {
					w.Errorf("%s, %v too late: got %v, %s, want %v", k.name, late, got, err, want)
				}
				a.run(a.Release(0, "", 0, script.Ticket{}))
			}
		})
	}
}

// Somebody waits for a lock that is free for a moment. A newcomer does not get it.
func TestNobodyOvertakesInAGap(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		a, b := w.user(k, "a"), w.user(k, "b")
		w.do(w.Nodes[0], "ZADD", k.line, "-1", a.Ticket(claim, 0, ""))
		if got, err := b.run(b.Acquire(-1, 1, 0, script.Ticket{})); got != script.Not || err != "" {
			w.Errorf("the newcomer got %v, %s, want a refusal", got, err)
		}
		w.do(w.Nodes[0], "DEL", k.line)
	})
}

// Each waiter is told who holds the lock, wherever it stands in line.
func TestRefusalNamesTheHolder(t *testing.T) {
	eachKind(t, func(w *world, k kind) {
		if k.name == "reader" { // it would be let in
			k = writer
		}
		a := w.user(k, "a")
		a.run(a.Acquire(0, 1, 0, script.Ticket{}))
		for place, id := range []string{"b", "c"} {
			u := w.user(k, id)
			reply, err := u.Acquire(0, 1, 0, script.Ticket{Name: u.Ticket(claim, 0, "")}).Run(w.Context(), u.node, func() {})
			if err != nil {
				w.Fatal(err)
			}
			if got, _ := reply.Acquired(); got.Place != place || got.By != a.Number() {
				w.Errorf("got place %d and holder %d, want %d and %d", got.Place, got.By, place, a.Number())
			}
		}
		w.do(w.Nodes[0], "DEL", k.hold, k.line)
	})
}

// Another library has the only permit, so the line is one ticket and nothing else. The waiter is called and dead: its slot does not
// stay for ever.
func TestLineOfOneTicketKeepsItsTimeToLive(t *testing.T) {
	in(t, 1, func(w *world) {
		dead, next := w.user(permit, "dead"), w.user(permit, "next")
		w.put(permit, w.Nodes[0], time.Second)
		dead.run(dead.Acquire(0, 1, 0, script.Ticket{Name: dead.Ticket(claim, 0, "")}))
		time.Sleep(2 * time.Second)
		next.run(next.Acquire(0, 1, 0, script.Ticket{}))
		if held, left := w.holders(permit, w.Nodes[0]), w.do(w.Nodes[0], "PTTL", permit.line).(int); len(held) != 1 || left <= 0 {
			w.Errorf("the node has %q, and the line lives for %d ms; want the waiter called, and a time to live", held, left)
		}
	})
}
