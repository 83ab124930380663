package engine

import (
	"github.com/redlatch/redlatch/internal/ids"
)

// This file has an acquisition's side of the notifier: wake-ups for a waiter, and operators' messages for a holder.

// receive handles a message that the notifier has received for this acquisition.
func (a *Acquisition) receive(verb string) {
	switch holder := a.holder.Load(); {
	case verb == ids.Wake:
		a.notified.Store(true)
		signal(a.wakeup)
	case verb == ids.Request && holder != nil:
		holder.handleReleaseRequest()
	case verb == ids.Check && holder != nil:
		go func() { _ = holder.confirm(a.ctx) }() // it ends the lease if the lock is gone
	}
}

// reportRevocation ends the lease, if there is one, because a node has replied that an operator revoked the lock.
func (a *Acquisition) reportRevocation() {
	if holder := a.holder.Load(); holder != nil {
		holder.handleRevocation()
	}
}

// listen subscribes to operators' messages until the acquisition stops.
func (a *Acquisition) listen() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.listening && a.ctx.Err() == nil {
		a.listening = true
		a.registerLocked()
		a.resource.engine.notifier.addUser()
	}
}

func (a *Acquisition) registerLocked() {
	if !a.registered && a.ctx.Err() == nil {
		a.registered = true
		a.resource.engine.notifier.register(a)
	}
}

// unregisterLocked undoes registerLocked and listen.
func (a *Acquisition) unregisterLocked() {
	notifier := a.resource.engine.notifier
	if a.registered {
		notifier.unregister(a)
	}
	if a.listening {
		notifier.removeUser()
	}
	a.registered, a.listening = false, false
}

// signal sends on ch without blocking.
func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
