package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
)

// none is a node that is not asked.
type none struct{ core.Scripter }

// nobody waits.
type nobody struct{}

func (nobody) Hear(string) {}
func (nobody) Rouse()      {}

// What is given back after Close has given up, as when a silent node answers in the end, does
// not start the timer again by which Close gives up.
func TestNothingBeginsAfterClose(t *testing.T) {
	s := New([]core.Scripter{&none{}}, Options{}, nobody{})
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if s.Calls.Enter() || s.Schedule.Add(leaseOf{}, &Timer{}, 0) || s.Schedule.Retry(s.Nodes[0], 0, func(bool) { t.Error("something was tried again") }) {
		t.Error("a call, a lease or a retry has begun")
	}
}

type leaseOf struct{}

func (leaseOf) Act()                        {}
func (leaseOf) Hear(string)                 {}
func (leaseOf) Close(context.Context) error { return nil }

// Clients that list the nodes in another order propose tokens by the same clock: else the clients
// that follow a slower clock would come before everybody else.
func TestProposalInAnyOrder(t *testing.T) {
	now := time.Now()
	for _, ahead := range []int{0, 1} {
		s := New([]core.Scripter{&none{}, &none{}}, Options{}, nobody{})
		s.Nodes[ahead].Health.learn(s.Mono(), []int64{1, now.Add(time.Hour).UnixMicro()})
		s.Nodes[1-ahead].Health.learn(s.Mono(), []int64{1, now.UnixMicro()})
		if got := time.UnixMicro(s.Proposal(s.Mono())).Sub(now); got < 59*time.Minute {
			t.Errorf("node %d is ahead by an hour: got a token ahead by %v", ahead, got)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}
