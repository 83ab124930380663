package cluster

import (
	"container/list"
	"context"
	"sync"

	"github.com/redlatch/redlatch/internal/quorum"
)

// maxUnderWay is how many attempts of a set, and how many other calls to one node, are
// under way at a time. It is above what clients have connections for, tens to hundreds,
// and above what a pipelining client needs to keep a server busy over a way of
// milliseconds; more would only wait inside the client, where a queue of this process
// looks like a server that does not answer.
const maxUnderWay = 512

// minUnderWay is how many attempts go at a time at least after too many were under way.
const minUnderWay = 16

// gate lets in maxUnderWay attempts at a time, in the order in which they came. Nothing of
// an attempt has begun before it is in: what waits here is neither the server's silence nor
// time that is taken from the lease.
//
// If the window is short, many callers may make each other's attempts late. Each has to be undone and made again,
// which keeps the nodes busy and makes the next ones late. So after a late attempt few go at a time, and then
// slowly more while they are in time. An attempt whose caller left before it was decided costs the nodes as much: with each
// of these a few less go at a time, and others wait here, where it costs nobody anything if they leave.
type gate struct {
	set *Set

	mu      sync.Mutex
	inside  int
	waiting list.List // of *turn

	room     int         // how many go at a time
	narrowed quorum.Time // when that was last decided
	inTime   int         // attempts since room was last changed
}

// turn is the place of a caller that waits at the gate.
type turn struct {
	since quorum.Time
	comes chan error // of capacity 1: nil lets it in
}

// Enter returns true when the caller is in; [gate.Leave] must follow. It returns false if ctx ends
// or the set is closed first, and how many were before the caller when it came; or if the caller is
// told what it would meet.
func (g *gate) Enter(ctx context.Context) (before int, told error, in bool) {
	g.mu.Lock()
	if g.inside < g.room {
		g.inside++
		g.mu.Unlock()
		return 0, nil, true
	}
	turn := &turn{g.set.Mono(), make(chan error, 1)}
	before = g.inside + g.waiting.Len()
	place := g.waiting.PushBack(turn)
	g.mu.Unlock()
	select {
	case told = <-turn.comes:
		return before, told, told == nil
	case <-ctx.Done():
	case <-g.set.Calls.Closed:
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case told = <-turn.comes: // at the same time
		return before, told, told == nil
	default:
		g.waiting.Remove(place)
		return before, nil, false
	}
}

// Tell tells every caller what it would meet, if it has waited since an attempt began that none of the nodes has answered.
// So nodes that hang fail all of these callers together, and not so many at a time.
func (g *gate) Tell(began quorum.Time, met error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for e := g.waiting.Front(); e != nil; {
		t, next := e.Value.(*turn), e.Next()
		if t.since <= began {
			g.waiting.Remove(e)
			t.comes <- met
		}
		e = next
	}
}

// Leave lets the next one in. late says that the window of the attempt, which began then, was too short; wasted that its caller left.
func (g *gate) Leave(began quorum.Time, late, wasted bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inTime++; late && began > g.narrowed { // attempts from before it say nothing about now
		g.room, g.narrowed, g.inTime = minUnderWay, g.set.Mono(), 0
	} else if wasted {
		g.room, g.inTime = max(g.room-g.room/16, minUnderWay), 0
	} else if !late && g.room < maxUnderWay && g.inTime > g.room/4 {
		g.room, g.inTime = g.room+1, 0
	}
	for g.inside--; g.inside < g.room && g.waiting.Len() > 0; g.inside++ {
		g.waiting.Remove(g.waiting.Front()).(*turn).comes <- nil
	}
}
