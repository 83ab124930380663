package core

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/redlatch/redlatch/internal/tuning"
)

// marks detects a server that is listed twice, which would make a minority look like a majority.
//
// Before a node runs any call, it stores its index under a key that belongs to this client. Of two
// nodes that are the same server, the second finds the first one's index. Marks expire, so each node
// renews its own until all nodes have had one at the same time.
type marks struct {
	allDistinct atomic.Bool
	duplicate   atomic.Pointer[NodeError] // set for good once a duplicate is found

	mu        sync.Mutex
	writtenAt []Instant // by node index
}

// verify returns nil if n's replies may be counted.
func (m *marks) verify(ctx context.Context, n *node) error {
	if len(n.client.nodes) == 1 || m.allDistinct.Load() || m.hasFreshMark(n) {
		return nil
	}

	start := n.client.now()
	keys := []string{n.client.opts.KeyPrefix + "redlatch:mark:" + n.client.id}
	args := []string{strconv.Itoa(n.index), formatMillis(tuning.MarkTTL)}
	reply, err := n.scripter.Eval(ctx, markScript.source, keys, args)
	if err != nil {
		return explain(err, &call{script: markScript, keys: keys})
	}

	stored, isInteger := reply.(int64)
	switch {
	case !isInteger:
		return unexpectedReply(reply)
	case stored != int64(n.index):
		err := invalidf("nodes %d and %d are the same server", stored, n.index)
		m.duplicate.CompareAndSwap(nil, n.wrap(err))
		return err
	case !n.client.markIsFresh(start):
		return fmt.Errorf("%w in time to tell the node apart from the others", ErrTimeout)
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.writtenAt[n.index] = start
	if !slices.ContainsFunc(m.writtenAt, func(t Instant) bool { return !n.client.markIsFresh(t) }) {
		m.allDistinct.Store(true)
	}
	return nil
}

func (m *marks) hasFreshMark(n *node) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return n.client.markIsFresh(m.writtenAt[n.index])
}

// markIsFresh reports whether a mark will outlast the round of calls that is about to rely on it.
func (c *Client) markIsFresh(writtenAt Instant) bool {
	return c.now().until(writtenAt.add(tuning.MarkTTL/2)) > 0
}

// err returns an error if two nodes have been found to be the same server. The others might still
// form a majority, but the user must not go on believing that there is one more.
func (m *marks) err() error {
	if duplicate := m.duplicate.Load(); duplicate != nil {
		return duplicate
	}
	return nil
}
