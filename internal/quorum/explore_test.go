package quorum_test

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/redlatch/redlatch/internal/quorum"
)

// The explorer drives the decisions that are shipped with model nodes, which answer as the scripts do. Messages are late,
// lost and repeated, and nodes lose what they hold, but never so that a majority lacks it. Whatever happens, no two may
// believe at a time that they hold the lock, and tokens rise.

const (
	us = quorum.Time(1e3)
	ms = 1000 * us

	expiry = 200 * ms
	claim  = 20 * ms
)

// What is broken on purpose, to see that the explorer notices.
const (
	fromAnswer = "validity counts from the answer, not from the question"
	sameID     = "a waiter that yields waits on with the same id"
	unwritten  = "the highest token is not written to a majority"
	whenever   = "a grant by message counts whenever it comes"
)

// A world is clients and nodes, in virtual time.
type world struct {
	*rand.Rand
	now      quorum.Time
	events   events
	nodes    []*node
	holds    []*hold
	ids      int
	faults   int // of 1000 messages
	silent   int // the node that nobody reaches; -1: none
	outages  bool
	eager    bool        // the only node grants by message
	tries    bool        // each client calls TryLock, once
	calm     quorum.Time // until then no node falls silent
	longest  quorum.Time // that a lease is held
	clean    bool        // what is over leaves nothing behind, and a waiter gets the lock at once
	free     quorum.Time // since when nobody holds the lock though somebody waits; 0: somebody does, or nobody waits
	breakage string

	leases, lost, repaired int
	given                  int // by message
	token                  int64
	wrong                  string
}

type event struct {
	at quorum.Time
	do func()
}

type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at < e[j].at }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

func (w *world) after(d quorum.Time, do func()) { heap.Push(&w.events, event{w.now + d, do}) }

func (w *world) moment() quorum.Moment { return quorum.Moment{Mono: w.now, Wall: w.now} }

// trip is how long a message takes; negative: it is lost.
func (w *world) trip() quorum.Time {
	switch n := w.IntN(1000); {
	case n < w.faults:
		return -1
	case n < 2*w.faults:
		return quorum.Time(w.Int64N(int64(2 * expiry)))
	}
	return 50*us + quorum.Time(w.Int64N(int64(400*us)))
}

// A node is what head.lua says of a mutex.
type node struct {
	w      *world
	ahead  quorum.Time // of its clock
	holder int
	until  quorum.Time
	line   []ticket
	token  int64
}

type ticket struct {
	id    int
	place quorum.Time
}

// clock returns the node's time in us.
func (n *node) clock() int64 { return (n.w.now + n.ahead) / us }

// look ends a hold whose time is over, and gives what is free to the first in line.
func (n *node) look() {
	if n.until <= n.w.now {
		n.holder = 0
	}
	if n.holder == 0 && len(n.line) > 0 {
		n.holder, n.until = n.line[0].id, n.w.now+claim
		n.line = n.line[1:]
		token := int64(0)
		if n.w.eager {
			n.until, n.token = n.w.now+expiry, max(n.token+1, n.clock())
			token = n.token
		}
		n.w.call(n.holder, token)
	}
}

func (n *node) join(id int, place quorum.Time) {
	if !slices.ContainsFunc(n.line, func(t ticket) bool { return t.id == id }) {
		n.line = append(n.line, ticket{id, place})
		slices.SortStableFunc(n.line, func(a, b ticket) int { return int(a.place - b.place) })
	}
}

func (n *node) leave(id int) {
	n.line = slices.DeleteFunc(n.line, func(t ticket) bool { return t.id == id })
}

// A hold is one acquisition of a client, which takes the lock again and again.
type hold struct {
	w         *world
	m         *quorum.Hold
	id        int
	place     quorum.Time
	successor *hold       // that waits on in its place
	looks     quorum.Time // when it is looked at next
	from      quorum.Time // since when its client is cut off
	to        quorum.Time // and until when
}

// call tells the one with that id that a node keeps the place for it; with a token, that it has the lock.
func (w *world) call(id int, token int64) {
	if d := w.trip(); d >= 0 {
		w.after(d, func() {
			for _, h := range w.holds {
				if h.id != id {
					continue
				}
				if token != 0 && w.breakage == whenever && h.m.Phase == quorum.Trying && !h.m.On[0].Awaits() {
					h.m.On[0].Sent(quorum.Acquire, w.moment())
					h.m.On[0].Granted(w.moment(), w.moment(), token)
				} else if token != 0 && h.m.On[0].Given(w.moment(), token) {
					w.given++
				} else {
					h.m.Called(w.moment())
				}
				h.step()
			}
		})
	}
}

// add lets a hold act.
func (w *world) add(m *quorum.Hold, place quorum.Time) *hold {
	w.ids++
	h := &hold{w: w, m: m, id: w.ids, place: place}
	m.Self = int64(h.id)
	w.holds = append(w.holds, h)
	w.after(0, h.step)
	return h
}

// begin lets a client take the lock.
func (w *world) begin() {
	around := func(d quorum.Time) quorum.Time { return d/2 + quorum.Time(w.Int64N(int64(d)+1)) }
	h := w.add(quorum.New(&quorum.Rules{
		Nodes: len(w.nodes), Expiry: expiry, Drift: 4 * ms, Least: expiry * 7 / 10, Cadence: expiry / 3, Window: expiry * 3 / 10,
		Moment: always(2 * ms), Soon: always(100 * ms), Around: around, Sleep: func(int) quorum.Time { return around(20 * ms) },
	}, !w.tries && w.IntN(4) > 0, w.moment()), w.now)
	if w.clean && w.IntN(4) == 0 { // its caller has no time
		w.after(quorum.Time(w.Int64N(int64(w.longest))), h.leave)
	}
}

// step is what the driver does after each event.
func (h *hold) step() {
	w, was := h.w, h.m.Phase
	look := h.m.Check(w.moment())
	h.turned(was)
	for i := range w.nodes {
		verb, at := h.m.On[i].Due()
		for ; verb != quorum.Nothing && at <= w.now; verb, at = h.m.On[i].Due() {
			h.send(i, verb)
		}
		look = min(look, at)
	}
	if look < w.now+10*expiry && (h.looks <= w.now || look < h.looks) {
		h.looks = look
		w.after(look-w.now, func() {
			if h.looks == look {
				h.step()
			}
		})
	}
}

// turned does what follows from the end of a phase.
func (h *hold) turned(was quorum.Phase) {
	w := h.w
	switch {
	case h.m.Phase == was:
	case h.m.Phase == quorum.Held:
		w.held(h)
		w.silence()
		if w.IntN(1000) < 4*w.faults {
			h.from = w.now + quorum.Time(w.Int64N(int64(expiry)))
			h.to = h.from + quorum.Time(w.Int64N(int64(2*expiry)))
		}
		w.after(quorum.Time(w.Int64N(int64(w.longest))), h.leave)
	case h.m.Reason == quorum.Yields:
		h.successor = w.add(h.m.Successor(w.moment()), h.place)
		if w.breakage == sameID {
			h.successor.id = h.id
		}
	default:
		if was == quorum.Held && h.m.Reason != quorum.Left {
			w.lost++
		}
		if !w.tries {
			w.after(quorum.Time(w.Int64N(int64(5*ms))), w.begin)
		}
	}
}

// leave ends the hold, or the wait for it.
func (h *hold) leave() {
	was := h.m.Phase
	h.m.End(quorum.Left, h.w.moment())
	h.turned(was)
	h.step()
}

// cut reports whether nothing gets from its client to the nodes, or back.
func (h *hold) cut() bool { return h.from <= h.w.now && h.w.now < h.to }

// gone reports whether nothing of the hold may stand anywhere any more.
func (h *hold) gone() bool {
	for i := range h.w.nodes {
		if h.m.On[i].Stands() {
			return false
		}
	}
	return h.m.Phase == quorum.Over
}

// held checks what is promised.
func (w *world) held(h *hold) {
	w.leases++
	for _, o := range w.holds {
		if o != h && o.m.Phase == quorum.Held && o.m.Until.Mono > w.now {
			w.wrong = fmt.Sprintf("at %d us %d holds the lock, and %d until %d us", w.now/us, h.id, o.id, o.m.Until.Mono/us)
		}
	}
	if h.m.Token <= w.token {
		w.wrong = fmt.Sprintf("token %d after %d", h.m.Token, w.token)
	}
	w.token = h.m.Token
}

// send makes a call: it may be lost on either way, come late, or twice.
func (h *hold) send(i int, verb quorum.Verb) {
	w, n, m, id, t0, done := h.w, h.w.nodes[i], h.m, h.id, h.w.moment(), false
	token, latest, goesFirst := m.Token, m.On[i].Latest(), m.GoesFirst()
	m.On[i].Sent(verb, t0)
	answer := func(take func()) { // the first one counts
		if !done {
			done = true
			was := m.Phase
			take()
			h.turned(was)
			h.step()
		}
	}
	since := func() quorum.Moment {
		if w.breakage == fromAnswer {
			return w.moment()
		}
		return t0
	}
	serve := func() {
		n.look()
		var take func()
		switch verb {
		case quorum.Acquire:
			if n.holder != id && n.holder == 0 {
				n.holder, n.until = id, 0
			}
			if n.holder == id {
				n.leave(id)
				n.until = w.now + expiry
				n.token = max(n.token+1, n.clock())
				got := n.token
				take = func() { m.On[i].Granted(since(), w.moment(), got) }
				break
			}
			place, left := -1, n.until-w.now
			if goesFirst { // before all who wait
				n.leave(id)
				n.join(id, 0)
			} else if m.Waits {
				n.join(id, h.place)
				place = slices.IndexFunc(n.line, func(t ticket) bool { return t.id == id })
			}
			by := int64(n.holder)
			take = func() { m.On[i].Refused(w.moment(), place, by, left) }
		case quorum.Extend:
			at := n.clock()
			if n.holder != id {
				take = func() { m.On[i].Denied(since(), w.moment(), at, false) }
				break
			}
			n.until = w.now + expiry
			if w.breakage != unwritten {
				n.token = max(n.token, token)
			}
			take = func() { m.On[i].Extended(since(), w.moment(), at) }
		case quorum.Repair:
			at := n.clock()
			put := at < latest && (n.holder == 0 || n.holder == id)
			if put {
				w.repaired++
				n.holder, n.until, n.token = id, w.now+expiry, max(n.token, token)
			} else if at < latest {
				n.join(id, 0)
			}
			take = func() { m.On[i].PutBack(w.moment(), put, false, at) }
		case quorum.Release:
			if n.holder == id {
				n.holder = 0
			}
			n.leave(id)
			if h.successor != nil && h.successor.m.On[i].Stands() {
				n.join(h.successor.id, h.place)
			}
			n.look()
			take = func() { m.On[i].Removed(w.moment()) }
		}
		if d := w.trip(); d >= 0 && !h.cut() && i != w.silent {
			w.after(d, func() { answer(take) })
		}
	}
	for range 1 + w.IntN(1000)/(1000-w.faults) {
		if d := w.trip(); d >= 0 && !h.cut() && i != w.silent {
			w.after(d, serve)
		}
	}
	w.after(expiry*3/10, func() {
		answer(func() {
			switch verb {
			case quorum.Acquire:
				m.On[i].Failed(w.moment(), true, false)
			case quorum.Extend:
				m.On[i].Unextended(w.moment())
			case quorum.Repair:
				m.On[i].PutBack(w.moment(), false, true, 0)
			case quorum.Release:
				m.On[i].NotRemoved(w.moment())
			}
		})
	})
}

// left checks that a hold that is over has left nothing behind.
func (w *world) left(h *hold) {
	for i, n := range w.nodes {
		if n.holder == h.id || slices.ContainsFunc(n.line, func(t ticket) bool { return t.id == h.id }) {
			w.wrong = fmt.Sprintf("at %d us %d is over, and still stands on node %d", w.now/us, h.id, i)
		}
	}
}

// idles checks that the lock is not free for longer than a called waiter may take, while somebody waits.
func (w *world) idles() {
	waits := false
	for _, h := range w.holds {
		if h.m.Phase == quorum.Held {
			w.free = 0
			return
		}
		waits = waits || h.m.Phase == quorum.Trying && h.m.Waits
	}
	switch {
	case !waits:
		w.free = 0
	case w.free == 0:
		w.free = w.now
	case w.now-w.free > claim && len(w.nodes)%2 == 1: // of an even number, two may have half each, and chance settles that
		w.wrong = fmt.Sprintf("at %d us nobody has had the lock for %d us, though somebody waits", w.now/us, (w.now-w.free)/us)
	}
}

// lose lets a node lose its hold, if a majority has it for as long as its holder may count on that node.
func (w *world) lose() {
	defer w.after(quorum.Time(w.Int64N(int64(expiry))), w.lose)
	n := w.nodes[w.IntN(len(w.nodes))]
	have := 0
	for _, o := range w.nodes {
		if o != n && o.holder == n.holder && o.until >= n.until {
			have++
		}
	}
	if have > len(w.nodes)/2 {
		n.holder = 0
	}
}

// silence lets a node not be reached for a while, soon after a lease has begun. All is well for a while after that.
func (w *world) silence() {
	if !w.outages || w.now < w.calm {
		return
	}
	outage := expiry + quorum.Time(w.Int64N(int64(4*expiry)))
	w.calm = w.now + outage + 3*expiry
	w.after(quorum.Time(w.Int64N(int64(5*ms))), func() {
		w.silent = w.IntN(len(w.nodes))
		w.after(outage, func() { w.silent = -1 })
	})
}

// explore plays a seed for so long.
func explore(seed uint64, nodes, faults int, d quorum.Time, breakage string) *world {
	w := newWorld(seed, nodes, faults, breakage)
	if w.eager = nodes == 1 && seed%3 == 1; w.eager {
		w.longest = expiry / 8 // so that waiters have come just now
	}
	w.after(0, w.lose)
	w.play(d)
	return w
}

func newWorld(seed uint64, nodes, faults int, breakage string) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), now: 1000 * ms, faults: faults, silent: -1, longest: 2 * expiry, breakage: breakage}
	for i := range nodes {
		w.nodes = append(w.nodes, &node{w: w, ahead: quorum.Time(i) * 1000 * ms})
	}
	for range 3 {
		w.after(0, w.begin)
	}
	return w
}

// play lets so much time pass, or less where something is wrong.
func (w *world) play(d quorum.Time) {
	for end := w.now + d; w.now < end && w.wrong == "" && len(w.events) > 0; {
		e := heap.Pop(&w.events).(event)
		w.now = e.at
		e.do()
		w.holds = slices.DeleteFunc(w.holds, func(h *hold) bool {
			if h.gone() && w.clean {
				w.left(h)
			}
			return h.gone()
		})
		if w.clean {
			w.idles()
		}
	}
}

// One node after another is silent, while a majority is healthy: no lease is lost.
func TestLeasesOutliveANode(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		leases, lost := 0, 0
		for seed := range uint64(20) {
			w := newWorld(seed, nodes, 0, "")
			w.outages = true
			w.play(20_000 * ms)
			if w.wrong != "" || w.lost > 0 {
				t.Errorf("%d nodes, seed %d: %d of %d leases are lost %s", nodes, seed, w.lost, w.leases, w.wrong)
			}
			leases, lost = leases+w.leases, lost+w.lost
		}
		t.Logf("%d nodes: %d leases, %d lost", nodes, leases, lost)
	}
}

// Several clients call TryLock at the same moment, as replicas that start a job do: one of them gets the free lock, though each
// gets some of the nodes first, and one node may be silent.
func TestOneOfSeveralTriesWins(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		for _, silent := range []int{-1, 0} {
			without, runs := 0, 0
			for seed := range uint64(300) {
				w := newWorld(seed, nodes, 0, "")
				w.silent, w.tries = silent, true
				w.play(expiry)
				if w.leases == 0 {
					without++
				}
				runs++
			}
			t.Logf("%d nodes, %d silent: nobody in %d of %d", nodes, silent+1, without, runs)
			if without > 0 {
				t.Errorf("%d nodes, %d silent: nobody got the lock in %d of %d", nodes, silent+1, without, runs)
			}
		}
	}
}

// All is well, and many holds are brief: what is over stands on no node, neither as a holder nor in line, and the next one has the
// lock at once.
func TestNothingIsLeftBehind(t *testing.T) {
	for _, nodes := range []int{1, 2, 3, 5} {
		leases := 0
		for seed := range uint64(20) {
			w := newWorld(seed, nodes, 0, "")
			w.longest, w.clean = 5*ms, true
			w.play(5000 * ms)
			if w.wrong != "" {
				t.Errorf("%d nodes, seed %d: %s", nodes, seed, w.wrong)
			}
			leases += w.leases
		}
		t.Logf("%d nodes: %d leases", nodes, leases)
	}
}

func TestExplore(t *testing.T) {
	for _, nodes := range []int{1, 2, 3, 5} {
		leases, lost, repaired, given := 0, 0, 0, 0
		for seed := range uint64(25) {
			w := explore(seed, nodes, int(seed%4)*15, 10_000*ms, "")
			if w.wrong != "" {
				t.Errorf("%d nodes, seed %d: %s", nodes, seed, w.wrong)
			}
			if w.leases < 10 {
				t.Errorf("%d nodes, seed %d: %d leases in 10 s", nodes, seed, w.leases)
			}
			leases, lost, repaired, given = leases+w.leases, lost+w.lost, repaired+w.repaired, given+w.given
		}
		t.Logf("%d nodes: %d leases, %d lost, %d repairs, %d granted by message", nodes, leases, lost, repaired, given)
		if lost == 0 || nodes > 2 && repaired == 0 || nodes == 1 && given == 0 {
			t.Errorf("%d nodes: %d leases were lost, %d holds put back and %d granted by message: want some", nodes, lost, repaired, given)
		}
	}
}

func TestExplorerNoticesBreakages(t *testing.T) {
	const seeds = 300
	for breakage, nodes := range map[string]int{fromAnswer: 1, sameID: 3, unwritten: 3, whenever: 1} {
		seed := uint64(0)
		for seed < seeds && explore(seed, nodes, 100, 20_000*ms, breakage).wrong == "" {
			seed++
		}
		t.Logf("%s: noticed with seed %d", breakage, seed)
		if seed == seeds {
			t.Errorf("not noticed with %d seeds: %s", seeds, breakage)
		}
	}
}
