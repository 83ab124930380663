package engine

import (
	"sync"

	"github.com/redlatch/redlatch/internal/solo"
)

// A queueSet has an engine's local queues. It is safe for concurrent use.
//
// The queues share its mutex. Joining a queue and dropping an empty one must exclude each other, and with a mutex for
// each queue, every Lock would have to take both.
type queueSet struct {
	life *lifecycle

	mu     sync.Mutex
	queues map[queueKey]*localQueue  // each has callers or a cohort
	groups map[groupKey]*callerGroup // of all the queues, so that Lock need not allocate a map; each has callers
}

// A queueKey identifies the callers that wait for one lock in a common order.
type queueKey struct {
	holdersKey string
	kind       *Kind
	capacity   int
	readers    bool
	solo       bool // the callers must not form a cohort; see package solo
}

// A groupKey identifies a group among those of all queues.
type groupKey struct {
	queue  *localQueue
	mode   string
	timing timing
}

func newQueueSet(life *lifecycle) *queueSet {
	return &queueSet{life: life, queues: map[queueKey]*localQueue{}, groups: map[groupKey]*callerGroup{}}
}

// join adds c to its lock's queue, which it creates if necessary.
func (s *queueSet) join(c *caller) (*localQueue, error) {
	r := c.resource
	key := queueKey{r.keys[0], r.spec.Kind, r.spec.Capacity, r.spec.Weight == 0, solo.Requested(c.ctx)}
	c.ready = make(chan outcome, 1)

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.isClosed() { // with the mutex held; see Engine.Close
		return nil, errEngineClosed
	}

	q := s.queues[key]
	if q == nil {
		q = &localQueue{set: s, mu: &s.mu, key: key, resource: r}
		s.queues[key] = q
	}
	q.addLocked(c)
	return q, nil
}

// failAll ends the calls in every queue with err.
func (s *queueSet) failAll(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.queues {
		q.failCallersLocked(err, func(*caller) bool { return true })
	}
}

// dropLocked forgets a queue that is no longer needed, unless another has already replaced it.
func (s *queueSet) dropLocked(q *localQueue) {
	if s.queues[q.key] == q {
		delete(s.queues, q.key)
	}
}

// groupLocked returns the callers in q that a lock acquired for r suits, or nil if there are none.
func (s *queueSet) groupLocked(q *localQueue, r *Resource) *callerGroup {
	return s.groups[newGroupKey(q, r)]
}

// joinGroupLocked counts c in its group, which it creates if necessary.
func (s *queueSet) joinGroupLocked(q *localQueue, c *caller) {
	key := newGroupKey(q, c.resource)
	c.group = s.groups[key]
	if c.group == nil {
		c.group = &callerGroup{resource: c.resource}
		s.groups[key] = c.group
	}
	c.group.callers++
}

func (s *queueSet) leaveGroupLocked(q *localQueue, c *caller) {
	c.group.callers--
	if c.group.callers == 0 {
		delete(s.groups, newGroupKey(q, c.resource))
	}
}

func newGroupKey(q *localQueue, r *Resource) groupKey { return groupKey{q, r.spec.Mode, *r.timing} }
