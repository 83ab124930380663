package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/random"
)

// A Set is what belongs to the nodes of a provider and not to one lock.
type Set struct {
	clock
	Opt         Options
	Nodes       []*Node
	ErrNoAnswer error
	Calls       calls
	Gate        gate
	Schedule    schedule
	Observer    observer

	id              string                // random; names the probe key and the waiters' channel
	window, silence limit                 // of calls, and of waits for a node
	token           atomic.Int64          // the highest seen
	mistake         atomic.Pointer[error] // two nodes are the same server
}

// New returns a set of one node or more. Their messages to the waiters of this process go to waiters.
func New(scripters []core.Scripter, opt Options, waiters Audience) *Set {
	s := &Set{Opt: opt, id: random.ID(""), ErrNoAnswer: fmt.Errorf("no answer within %v", opt.Window())}
	s.Calls.Closed, s.Calls.still = make(chan struct{}), make(chan struct{}, 1)
	s.epoch, s.Observer.tell = time.Now().Add(-time.Hour), opt.Observer
	s.Gate.set, s.Gate.room = s, maxUnderWay
	for i, sc := range scripters {
		s.Nodes = append(s.Nodes, newNode(s, i, sc, waiters))
	}
	if w, is := scripters[0].(interface{ WallClock() time.Time }); is {
		s.wall = w.WallClock
	}
	now := s.Now()
	s.Schedule.set, s.Schedule.apart = s, now.Wall-now.Mono
	return s
}

// Same reports whether two Scripters are known to be one.
func Same(a, b core.Scripter) bool {
	return reflect.ValueOf(a).Comparable() && reflect.ValueOf(b).Comparable() && a == b
}

// Same reports whether other is a set of the same Scripters.
func (s *Set) Same(other *Set) bool {
	return slices.EqualFunc(s.Nodes, other.Nodes, func(a, b *Node) bool { return Same(a.scripter, b.scripter) })
}

// Proposal returns the token, in us, that this client suggests to all nodes at that moment: what the
// furthest of their clocks shows now, as far as learnt, but more than any token seen. So clients that list
// the nodes in another order stand in the same line.
func (s *Set) Proposal(now quorum.Time) int64 {
	furthest := int64(0)
	for _, n := range s.Nodes {
		furthest = max(furthest, n.Health.offset.Load())
	}
	if furthest == 0 { // none has answered
		return max(s.Now().Wall/1000, s.token.Load()+1)
	}
	return max(furthest+now/1000, s.token.Load()+1)
}

// Saw notes a token.
func (s *Set) Saw(token int64) {
	for old := s.token.Load(); token > old && !s.token.CompareAndSwap(old, token); {
		old = s.token.Load()
	}
}
