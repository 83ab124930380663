package linear_test

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// A request is a call of one of the scripts in core/engine/lua.
type request struct {
	Script string // "acquire", "check", "extend", "setttl" or "release"
	ID     string
	TTL    time.Duration // for a release, the minimum hold time or 0

	// For acquire.
	Mode        string
	Tokens      int64
	ClaimWindow time.Duration // 0 unless the caller waits
	Ticket      int64

	// For release.
	LeavesTombstone bool

	// For setttl.
	Version    int64
	MayShorten bool
	Overtaken  bool // a request of this ID with a higher version had started before this one ended

	// The script ran at some instant in between.
	Start, End time.Duration
}

// A reply is what a script returned. The fields that do not apply are 0.
type reply struct {
	Status           int64
	Token, Slot      int64
	Ticket, Position int64
}

const (
	refused = iota
	ok
	queued
)

var statusNames = []string{"REFUSED", "OK", "QUEUED"}

// These prefixes mark the holders that keep others out without having a lease.
const (
	reservedFor = "reserved:"
	releasedBy  = "released:"
)

const noSlot = -1

// A holder takes up room in the lock until some instant between earliestEnd and latestEnd.
type holder struct {
	mode                   string
	earliestEnd, latestEnd time.Duration
	slot                   int64
	version                int64 // of the last setttl
}

type waiter struct {
	id, mode    string
	ticket      int64
	claimWindow time.Duration
}

// A lock is the state of the model.
type lock struct {
	holders   map[string]holder
	queue     []waiter
	lastToken int64

	tombstones []string // sorted; they outlast a run
}

var model = (&porcupine.NondeterministicModel{
	Init: func() []any { return []any{lock{holders: map[string]holder{}}} },
	Equal: func(a, b any) bool {
		x, y := a.(lock), b.(lock)
		return x.lastToken == y.lastToken && maps.Equal(x.holders, y.holders) && slices.Equal(x.queue, y.queue) &&
			slices.Equal(x.tombstones, y.tombstones)
	},
	Step: func(state, input, output any) (next []any) {
		req := input.(request)
		for _, l := range state.(lock).expire(req) {
			if l.apply(req, output.(reply)) {
				next = append(next, l)
			}
		}
		return next
	},
}).ToModel()

func (l lock) clone() lock {
	return lock{maps.Clone(l.holders), slices.Clone(l.queue), l.lastToken, slices.Clone(l.tombstones)}
}

// expire returns every state that the lock may be in when req runs.
func (l lock) expire(req request) []lock {
	states := []lock{l.clone()}
	for name, h := range l.holders {
		mayBeGone, mayBeThere := h.earliestEnd <= req.End, h.latestEnd >= req.Start
		if !mayBeGone {
			continue
		}
		for _, state := range states {
			if mayBeThere {
				states = append(states, state.clone())
			}
			delete(state.holders, name)
		}
	}
	return states
}

// apply changes the lock as req should, and reports whether got is a correct reply.
func (l *lock) apply(req request, got reply) bool {
	switch req.Script {
	case "acquire":
		return l.acquire(req, got)
	case "release":
		return l.release(req) == got.Status
	default:
		// A node may still have the versions of an ID that a late acquire has admitted again.
		if req.MayShorten && req.Overtaken && got.Status == refused {
			return true
		}
		return l.extend(req) == got.Status
	}
}

func (l *lock) acquire(req request, got reply) bool {
	if slices.Contains(l.tombstones, req.ID) {
		return got.Status == refused
	}
	waits := req.ClaimWindow != 0

	// A late call of a holder that has released the lock changes nothing during its minimum hold time.
	if _, wasReleased := l.holders[releasedBy+req.ID]; wasReleased {
		if waits {
			return got == reply{Status: queued, Ticket: req.Ticket, Position: 1}
		}
		return got.Status == refused
	}

	if l.claim(req) {
		return l.checkGrant(req, got)
	}
	if waits {
		l.enqueue(req)
	}
	l.handOver(req)

	switch {
	case l.claim(req):
		return l.checkGrant(req, got)
	case waits:
		i := l.indexInQueue(req.ID)
		return got == reply{Status: queued, Ticket: l.queue[i].ticket, Position: int64(i + 1)}
	default:
		return got.Status == refused
	}
}

// claim makes the caller a holder if it is one already, if it is its turn, or if it fits and nobody waits.
func (l *lock) claim(req request) bool {
	h, isHolder := l.holders[req.ID]
	_, hasTurn := l.holders[reservedFor+req.ID]
	switch {
	case isHolder && h.version > 0: // the holder has set its TTL, which a late call leaves alone
	case isHolder:
		renewed := h.keptFor(req.TTL, req)
		if req.Overtaken { // the node may still have a version from before the ID was admitted again
			renewed.earliestEnd = h.earliestEnd
		}
		l.holders[req.ID] = renewed
	case hasTurn, len(l.queue) == 0 && l.hasRoomFor(req.Mode):
		delete(l.holders, reservedFor+req.ID)
		l.holders[req.ID] = newHolder(req.Mode, req.TTL, req)
	default:
		return false
	}
	return true
}

// checkGrant checks that tokens rise, and that each holder of a semaphore has and keeps a slot of its own.
func (l *lock) checkGrant(req request, got reply) bool {
	if got.Status != ok {
		return false
	}

	if req.Tokens > 0 {
		if got.Token < l.lastToken+req.Tokens {
			return false
		}
		l.lastToken = got.Token
	}

	if _, limit, isSemaphore := parsePermits(req.Mode); isSemaphore {
		for name, other := range l.holders {
			if other.slot != noSlot && (other.slot == got.Slot) != (name == req.ID) {
				return false
			}
		}
		h := l.holders[req.ID]
		h.slot = got.Slot
		l.holders[req.ID] = h
		return got.Slot >= 0 && got.Slot < limit
	}
	return true
}

func (l *lock) extend(req request) (status int64) {
	h, isHolder := l.holders[req.ID]
	isOutdated := req.MayShorten && req.Version < h.version
	if !isHolder {
		// The write that makes a replica fail keeps the lock's key for at least another millisecond.
		for name, other := range l.holders {
			other.latestEnd = other.keptFor(time.Millisecond, req).latestEnd
			l.holders[name] = other
		}
	}
	if !isHolder || isOutdated {
		return refused
	}

	h = h.keptFor(req.TTL, req)
	if req.MayShorten && req.Version > h.version { // only the holder's newest request may shorten the TTL
		h.earliestEnd = req.Start + req.TTL - clockResolution
	}
	h.version = max(h.version, req.Version)
	l.holders[req.ID] = h
	return ok
}

func (l *lock) release(req request) (status int64) {
	h, wasHolder := l.holders[req.ID]
	_, wasReleased := l.holders[releasedBy+req.ID]

	if i, found := slices.BinarySearch(l.tombstones, req.ID); req.LeavesTombstone && !found {
		l.tombstones = slices.Insert(l.tombstones, i, req.ID)
	}
	delete(l.holders, req.ID)
	delete(l.holders, reservedFor+req.ID)
	l.dequeue(req.ID)
	if wasHolder && req.TTL > 0 {
		placeholder := newHolder(h.mode, req.TTL, req)
		placeholder.slot = h.slot
		l.holders[releasedBy+req.ID] = placeholder
	}
	l.handOver(req)

	if wasHolder || wasReleased {
		return ok
	}
	return refused
}

func (l *lock) indexInQueue(id string) int {
	return slices.IndexFunc(l.queue, func(w waiter) bool { return w.id == id })
}

func (l *lock) dequeue(id string) {
	l.queue = slices.DeleteFunc(l.queue, func(w waiter) bool { return w.id == id })
}

// enqueue gives a caller without a ticket the one that it already has in the queue, or else the next one.
func (l *lock) enqueue(req request) {
	ticket := req.Ticket
	if i := l.indexInQueue(req.ID); ticket == 0 && i >= 0 {
		ticket = l.queue[i].ticket
	} else if ticket == 0 && len(l.queue) > 0 {
		ticket = l.queue[len(l.queue)-1].ticket + 1
	}

	l.dequeue(req.ID)
	l.queue = append(l.queue, waiter{req.ID, req.Mode, max(ticket, 1), req.ClaimWindow})
	slices.SortFunc(l.queue, func(a, b waiter) int {
		return cmp.Or(cmp.Compare(a.ticket, b.ticket), cmp.Compare(a.id, b.id))
	})
}

// handOver reserves the lock for the waiters at the front of the queue, for as long as they fit.
func (l *lock) handOver(req request) {
	for len(l.queue) > 0 && l.hasRoomFor(l.queue[0].mode) {
		first := l.queue[0]
		l.queue = l.queue[1:]
		l.holders[reservedFor+first.id] = newHolder(first.mode, first.claimWindow, req)
	}
}

// hasRoomFor is the rule of mutual exclusion.
func (l *lock) hasRoomFor(mode string) bool {
	if wanted, limit, isSemaphore := parsePermits(mode); isSemaphore {
		for _, h := range l.holders {
			permits, _, _ := parsePermits(h.mode)
			wanted += permits
		}
		return wanted <= limit
	}

	for _, h := range l.holders {
		if mode != "read" || h.mode != "read" {
			return false
		}
	}
	return true
}

func parsePermits(mode string) (permits, limit int64, isSemaphore bool) {
	first, second, isSemaphore := strings.Cut(mode, "/")
	permits, _ = strconv.ParseInt(first, 10, 64)
	limit, _ = strconv.ParseInt(second, 10, 64)
	return permits, limit, isSemaphore
}

// clockResolution allows for the server rounding times to milliseconds.
const clockResolution = time.Millisecond

func newHolder(mode string, ttl time.Duration, req request) holder {
	return holder{
		mode: mode, slot: noSlot,
		earliestEnd: req.Start + ttl - clockResolution, latestEnd: req.End + ttl + clockResolution,
	}
}

// keptFor returns h with at least ttl left. A script that keeps a longer TTL reads it and writes it back,
// which can delay the end by the time that passes in between.
func (h holder) keptFor(ttl time.Duration, req request) holder {
	renewed := newHolder(h.mode, ttl, req)
	h.earliestEnd = max(h.earliestEnd, renewed.earliestEnd)
	h.latestEnd = max(h.latestEnd+(req.End-req.Start)+clockResolution, renewed.latestEnd)
	return h
}
