package exclusion_test

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/tests/testkit"
)

// node is what a spy stands before.
type node interface {
	core.Scripter
	core.Subscriber
}

// A spy is a Scripter that knows which script each call runs, and counts the calls.
type spy struct {
	node

	mu       sync.Mutex
	verbs    map[string]string // by SHA-1
	asked    map[string]int
	answered map[string]int
	failed   map[string]int
	changed  chan struct{} // closed and replaced whenever a counter moves
}

func newSpy(n node) *spy {
	return &spy{
		node: n, verbs: map[string]string{}, asked: map[string]int{}, answered: map[string]int{}, failed: map[string]int{},
		changed: make(chan struct{}),
	}
}

// EvalSha answers "not cached" until the source has said what the script is.
func (s *spy) EvalSha(ctx context.Context, sha string, keys, args []string) ([]int64, error) {
	s.mu.Lock()
	verb, ok := s.verbs[sha]
	s.mu.Unlock()
	if !ok {
		return nil, core.ErrNoScript
	}
	return s.call(verb, func() ([]int64, error) { return s.node.EvalSha(ctx, sha, keys, args) })
}

func (s *spy) Eval(ctx context.Context, source string, keys, args []string) ([]int64, error) {
	verb := testkit.Verb(source)
	sum := sha1.Sum([]byte(source))
	s.mu.Lock()
	s.verbs[hex.EncodeToString(sum[:])] = verb
	s.mu.Unlock()
	return s.call(verb, func() ([]int64, error) { return s.node.Eval(ctx, source, keys, args) })
}

func (s *spy) call(verb string, run func() ([]int64, error)) ([]int64, error) {
	s.mu.Lock()
	s.count(s.asked, verb)
	s.mu.Unlock()
	reply, err := run()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.count(s.answered, verb)
	} else {
		s.count(s.failed, verb)
	}
	return reply, err
}

func (s *spy) count(m map[string]int, verb string) {
	m[verb]++
	close(s.changed)
	s.changed = make(chan struct{})
}

// of returns how often the verb was asked for, answered, and failed.
func (s *spy) of(verb string) (asked, answered, failed int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.asked[verb], s.answered[verb], s.failed[verb]
}

// await waits until more than n calls of the verb have been asked, answered or failed.
func (s *spy) await(t *testing.T, verb, what string, n int) {
	t.Helper()
	late := time.After(30 * time.Second)
	for {
		s.mu.Lock()
		now, changed := s.asked[verb], s.changed
		switch what {
		case "answered":
			now = s.answered[verb]
		case "failed":
			now = s.failed[verb]
		}
		s.mu.Unlock()
		if now > n {
			return
		}
		select {
		case <-changed:
		case <-late:
			t.Fatalf("%d calls of %s %s, more than %d wanted", now, verb, what, n)
		}
	}
}
