package fake

import (
	"cmp"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redlatch/redlatch/core/engine"
	"github.com/redlatch/redlatch/internal/ids"
)

// A Handler returns the reply to a call. An error that is not an error reply fails the call's whole pipeline.
type Handler func(Call) any

// Token is the fencing token that a node issues by default.
const Token = 1000

// The replies of the scripts that work on a lock; see core/engine/lua/prelude.lua.
var (
	OK         = Reply(int(engine.OK))
	Refuse     = Reply(int(engine.Refused))
	Revoked    = Reply(3)
	Unfinished = Reply([]any{4})
)

// Failures of the server and of the network.
var (
	Loading     = Error("LOADING Redis is loading the dataset in memory")
	ReadOnly    = Error("READONLY You can't write against a read only replica.")
	NoAuth      = Error("NOAUTH Authentication required.")
	WrongType   = Error("WRONGTYPE Operation against a key holding the wrong kind of value")
	Unreachable = Reply(&net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED})
	Disconnect  = Reply(io.EOF)
)

// Reply replies with value, in which an int stands for an int64.
func Reply(value any) Handler { return func(Call) any { return copyReply(value) } }

func copyReply(value any) any {
	switch value := value.(type) {
	case int:
		return int64(value)
	case []any:
		array := make([]any, len(value))
		for i := range value {
			array[i] = copyReply(value[i])
		}
		return array
	default:
		return value
	}
}

// Error fails with the given message.
func Error(message string) Handler { return Reply(errors.New(message)) }

// Grant grants a lock with the given token.
func Grant(token int) Handler { return Reply([]any{int(engine.OK), token}) }

// Queue replies that the caller was already queued, with the given ticket, behind a holder that never expires.
func Queue(ticket int) Handler { return Reply([]any{int(engine.Queued), ticket, 1, -1, 1}) }

// Hang does not reply, and returns when the call's context ends.
func Hang(c Call) any {
	<-c.Context.Done()
	return c.Context.Err()
}

// After replies as h does, d after the call arrived. Like some clients, it ignores the call's context.
func After(d time.Duration, h Handler) Handler {
	return func(c Call) any {
		time.Sleep(c.At + d - Now())
		return h(c)
	}
}

func sequence(handlers []Handler) Handler {
	var calls atomic.Int64
	return func(c Call) any { return handlers[min(int(calls.Add(1)), len(handlers))-1](c) }
}

func (n *Node) storeMark(c Call) any {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mark = cmp.Or(n.mark, c.Arg(1))
	index, _ := strconv.Atoi(n.mark)
	return int64(index)
}

func (n *Node) publish(c Call) any {
	for i := 1; i < len(c.Args); i += 2 {
		n.Publish(c.Args[i])
	}
	return OK(c)
}

// NewMutexNode returns a node on which each lock has one holder at a time, and a release wakes the waiters. Its
// tokens count up from 1. It respects a minimum hold time, but no TTL.
func NewMutexNode() *Node {
	m := &mutexes{node: NewNode(), holders: map[string]string{}, owners: map[string]string{}}
	m.node.On("acquire", m.acquire)
	m.node.On("release", m.release)
	m.node.On("commit", m.commit)
	m.node.On("read", m.read)
	m.node.On("remove", m.release)
	return m.node
}

type mutexes struct {
	node *Node

	mu        sync.Mutex
	holders   map[string]string // by key
	owners    map[string]string // of owned locks, by holder
	waiters   []string          // of any lock
	lastToken int
}

func (m *mutexes) acquire(c Call) any {
	m.mu.Lock()
	defer m.mu.Unlock()

	key, waits := c.Keys[0], c.Arg(6) != ""
	m.holders[key] = cmp.Or(m.holders[key], c.ID())
	switch {
	case m.holders[key] == c.ID():
		tokens, _ := strconv.Atoi(c.Arg(5))
		m.lastToken += tokens
		return Grant(m.lastToken)(c)
	case waits:
		m.waiters = append(m.waiters, c.ID())
		return Queue(1)(c)
	default:
		return Refuse(c)
	}
}

func (m *mutexes) release(c Call) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.holders[c.Keys[0]] != c.ID() {
		return Refuse(c)
	}

	if minHold, _ := strconv.Atoi(c.Arg(4)); minHold > 0 {
		time.AfterFunc(time.Duration(minHold)*time.Millisecond, func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.freeLocked(c.Keys[0])
		})
	} else {
		m.freeLocked(c.Keys[0])
	}
	return OK(c)
}

func (m *mutexes) freeLocked(key string) {
	delete(m.holders, key)
	for _, id := range m.waiters {
		m.node.Publish(ids.Wake + " " + id)
	}
	m.waiters = nil
}

func (m *mutexes) commit(c Call) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.owners[c.ID()] = c.Arg(4)
	return OK(c)
}

func (m *mutexes) read(c Call) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	holder := m.holders[c.Keys[0]]
	return copyReply([]any{holder, -1, m.owners[holder], "", m.lastToken, 0})
}
