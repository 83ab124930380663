package redlatch

import (
	"errors"
	"fmt"
	"math"
	"reflect"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/engine"
)

// A Scripter is one Redis deployment, bound by the adapter of a client: goredis.New(client), say.
// You need package core, which defines it, only to write an adapter.
type Scripter = core.Scripter

// A Provider makes locks that share the nodes, the options, and one subscription for each
// node. It is safe for concurrent use.
type Provider struct{ group *engine.Group }

// New returns a provider of locks on one Redis deployment, or on several independent ones, of
// which a majority decides. It sends nothing. With nil, opts has its defaults.
//
// The error is [ErrInvalid] if there is no node, if a node is nil, was given twice or cannot
// serve, or if an option is out of its bounds. The first call of a lock finds out whether two
// nodes are the same server.
func New(opts *Options, nodes ...Scripter) (*Provider, error) {
	opt, err := opts.resolve(len(nodes))
	if err != nil {
		return nil, err
	}
	if len(nodes) == 0 {
		return nil, fmt.Errorf("%w: 0 nodes, at least 1 wanted", ErrInvalid)
	}
	for i, node := range nodes {
		if err := check(node, nodes[:i]); err != nil { // it may not be able to say its address
			return nil, cluster.Invalid(err, func(err error) error { return &NodeError{Node: i, Err: err} })
		}
	}
	return &Provider{engine.New(nodes, opt)}, nil
}

// check says what is wrong with a node, as far as can be seen without asking it.
func check(node Scripter, before []Scripter) error {
	if node == nil {
		return errors.New("nil Scripter")
	}
	if v := reflect.ValueOf(node); v.Kind() == reflect.Pointer && v.IsNil() {
		return fmt.Errorf("nil %T", node)
	}
	for i, other := range before {
		if cluster.Same(node, other) {
			return fmt.Errorf("the same Scripter as node %d", i)
		}
	}
	if c, ok := node.(core.Checker); ok {
		return c.Check()
	}
	return nil
}

// Mutex returns the mutex of that name, which may be any string. It sends nothing.
func (p *Provider) Mutex(name string) *Mutex { return &Mutex{&side{p.group.Mutex(name)}} }

// RWMutex returns the reader-writer lock of that name, which may be any string. It sends
// nothing. A mutex of the same name is a different lock.
func (p *Provider) RWMutex(name string) *RWMutex {
	return &RWMutex{&side{p.group.Writer(name)}, &side{p.group.Reader(name)}}
}

// Semaphore returns the semaphore of that name with limit permits. It uses the first node
// only, since a majority cannot count permits: all programs must list the same one first. Do not give a mutex the same name: both would
// use the same key. Semaphore sends nothing.
//
// The error is [ErrInvalid] if limit is not from 1 to 2^31 - 1. Other clients may use another
// limit, as during a deployment that changes it: the first in line gets a permit while fewer
// than its own limit are held.
func (p *Provider) Semaphore(name string, limit int) (*Semaphore, error) {
	if limit < 1 || limit > math.MaxInt32 {
		return nil, fmt.Errorf("%w: the limit of semaphore %q is %d, 1 to %d wanted", ErrInvalid, name, limit, math.MaxInt32)
	}
	return &Semaphore{&side{p.group.Permit(name, limit)}, limit}, nil
}

// Close ends waiting calls with [ErrClosed] and releases every lease. The context of each lease
// ends with a cause that is [ErrReleased] and ErrClosed. Later calls fail with ErrClosed, and a
// second Close does nothing. The clients stay open.
//
// Close returns the errors of the releases, joined. If no release is confirmed for
// Expiry - MinValidity, it does not wait any longer, and it never takes more than Expiry. The
// nodes free what is left by themselves.
func (p *Provider) Close() error { return p.group.Close() }
