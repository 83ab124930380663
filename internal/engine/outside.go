package engine

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/script"
)

// Beneath returns the lock beneath a Locker of package redlatch, however it is wrapped; nil: it is none of this module.
func Beneath[Locker any](l Locker) *Lock {
	for {
		if v := reflect.ValueOf(l); !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil() {
			return nil
		}
		if own, is := any(l).(interface{ Engine() *Lock }); is {
			return own.Engine()
		}
		w, is := any(l).(interface{ Unwrap() Locker })
		if !is {
			return nil
		}
		l = w.Unwrap()
	}
}

// An Answer is what a node says to a call that belongs to no acquisition.
type Answer struct {
	script.Reply
	Err error // the node's failure; nil: it has answered
}

// Nodes returns how many nodes the lock has.
func (l *Lock) Nodes() int { return len(l.nodes) }

// Failed returns err as the failure of the i-th node.
func (l *Lock) Failed(i int, err error) error { return l.nodes[i].Failed(err) }

// Inspect asks all nodes for the holders and the waiters of the lock; pages begin with 0.
func (l *Lock) Inspect(ctx context.Context, page int) ([]Answer, error) {
	return l.Everywhere(ctx, l.like.Inspect(page))
}

// What holders that listen are told, before the id of the hold.
const (
	pleaseRelease = "release "
	lookNow       = "look "
)

// Ask asks the holders to give the lock back.
func (l *Lock) Ask(ctx context.Context) error {
	_, err := l.Everywhere(ctx, l.like.Ask(l.nodes[0].Holders.Channel, pleaseRelease))
	return err
}

// Revoke takes the lock from an owner. Nobody else has it until the owner has released, or its hold would have ended; or, if
// now, it is free at once. The error is [failure.ErrReleased] if the owner does not hold it.
func (l *Lock) Revoke(ctx context.Context, owner string, now bool) error {
	if owner == "" {
		return l.errorf(core.ErrInvalid, "the owner to revoke is empty")
	}
	h := l.like
	h.ID = owner
	c := h.Revoke()
	if now {
		c = h.Release(0, "", 0, script.Ticket{})
	}
	answers, err := l.Everywhere(ctx, c)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(answers, func(a Answer) bool { return a.Err == nil && a.Status() == script.Done }) {
		return l.errorf(failure.ErrReleased, "%q does not hold it", owner)
	}
	// A hint: the holder would find out by itself.
	_, _ = l.Everywhere(ctx, h.Ask(l.nodes[0].Holders.Channel, lookNow))
	return nil
}

// Everywhere makes a call on each of the lock's nodes, and returns their answers by the node's index. It returns when all have
// answered, or when it is known whether a majority does and the others take longer than answers usually do. The error is for
// the caller: a majority has not answered, or nothing was sent.
func (l *Lock) Everywhere(ctx context.Context, c script.Call) ([]Answer, error) {
	began := l.set.Mono()
	defer l.set.Calls.Ended()
	if err := l.enter(ctx); err != nil {
		return nil, err
	}
	gate, err := (&caller{lock: l, ctx: ctx, began: began}).enter()
	if err != nil {
		return nil, err
	}
	defer gate.leave(nil)
	limited := &cluster.CallContext{Context: l.set.Window(), Values: ctx, Left: &atomic.Bool{}}
	defer limited.Left.Store(true)

	var m monitor
	came := make([]Answer, len(l.nodes))
	for i, n := range l.nodes {
		go func() {
			reply, err := l.run(n, limited, c)
			m.mu.Lock()
			defer m.mu.Unlock()
			came[i] = Answer{reply, err}
			m.notify()
		}()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	answered := func(i int) (bool, bool) { return came[i].Reply != nil && came[i].Err == nil, came[i].Err != nil }
	returned := func(i int) (bool, bool) { return came[i].Reply != nil || came[i].Err != nil, false }
	got := m.await(l.rules.Quorum(), len(came), limited.Done(), ctx.Done(), answered)
	silence := errLeft
	if got != open {
		moment, cancel := context.WithTimeout(limited, l.soon())
		defer cancel()
		m.await(len(came), len(came), moment.Done(), ctx.Done(), returned)
	} else if ctx.Err() == nil {
		silence = l.set.ErrNoAnswer
	}
	answers, failures := slices.Clone(came), []error{}
	for i, n := range l.nodes {
		if done, _ := answered(i); !done {
			answers[i].Err = n.Failed(l.explain(cmp.Or(came[i].Err, n.Health.Silence(silence))))
			failures = append(failures, answers[i].Err)
		}
	}
	switch {
	case got == reached:
		return answers, nil
	case l.set.Calls.IsClosed(): // which has ended the calls' context
		return nil, l.closed()
	}
	return nil, l.says(ctx, errors.Join(failures...), began, -1)
}
