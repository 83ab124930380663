package cluster

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/script"
)

// A server given twice would count twice and make a minority look like a majority. So
// the nodes of a set write their index under one random key, each on its own server;
// two that share a server meet there. A node not yet verified does not count.

// markLife is how long a mark is relied on: a little less than it stays.
const markLife = 50 * time.Second

// A mark is what a node has written under that key.
type mark struct {
	verified atomic.Bool // the node is not another one of the set

	mu    sync.Mutex
	since quorum.Moment // when it was last verified
	probe *probe        // the verification under way
}

// probe is one verification, shared by the calls that wait for it.
type probe struct {
	done chan struct{}
	err  error
}

// RunVerified is [Node.Run] for an answer that counts together with others': where the node is not
// verified, the answer is a failure.
func (n *Node) RunVerified(ctx *CallContext, c script.Call) (script.Reply, error) {
	if n.mark.verified.Load() {
		return n.Run(ctx, c)
	}
	n.mark.mu.Lock()
	p := n.mark.probe
	if p == nil {
		p = &probe{done: make(chan struct{})}
		n.mark.probe = p
		go func() {
			p.err = n.verify(ctx)
			n.mark.mu.Lock()
			defer n.mark.mu.Unlock()
			n.mark.probe = nil
			close(p.done)
		}()
	}
	n.mark.mu.Unlock()
	reply, err := n.Run(ctx, c)
	switch {
	case err != nil:
		return nil, err
	case !await(ctx, p.done):
		return nil, n.set.ErrNoAnswer
	}
	return reply, p.err
}

// verify writes the node's mark. The marks of others may be gone by now, and this one would then not have met them: these do not
// count any more until they are verified again, and meet this mark.
func (n *Node) verify(ctx *CallContext) error {
	s, began := n.set, n.set.Now()
	reply, err := n.Run(ctx, script.Probe(s.Opt.KeyPrefix+"probe:"+s.id, n.index))
	first := int64(-1) // the index that was written first
	if err == nil {
		first, err = reply.Number()
	}
	switch {
	case err != nil:
		return fmt.Errorf("not verified: %w", err)
	case first < 0 || first >= int64(len(s.Nodes)):
		return fmt.Errorf("not verified: the probe's reply is %v", reply)
	case first != int64(n.index):
		err = fmt.Errorf("%w: nodes %d and %d are the same server", core.ErrInvalid, first, n.index)
		told := Invalid(err, n.Failed)
		s.mistake.CompareAndSwap(nil, &told)
		return err
	}
	faded := func(t quorum.Moment) bool { return t.Add(int64(markLife)).Left(s.Now()) < 0 }
	for _, o := range s.Nodes {
		o.mark.mu.Lock()
		if o == n {
			o.mark.since = began
		} else if o.mark.verified.Load() && faded(o.mark.since) {
			o.mark.verified.Store(false)
		}
		o.mark.mu.Unlock()
	}
	if faded(began) { // a node that was verified meanwhile may not have met this mark
		return errors.New("not verified: the probe took too long")
	}
	n.mark.verified.Store(true)
	return nil
}

// SameServer returns the error of a set of which two nodes were found to be one server:
// that is a mistake in the list of nodes, so calls fail from then on. A lock on one node
// alone is right all the same.
func (s *Set) SameServer() error {
	if err := s.mistake.Load(); err != nil {
		return *err
	}
	return nil
}
