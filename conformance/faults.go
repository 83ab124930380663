package conformance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/proxy"
	"github.com/redlatch/redlatch/internal/testkit/resp"
	"github.com/redlatch/redlatch/observe"
)

var faultCases = []testCase{
	{"Faults/CanceledInFlight", testCanceledInFlight,
		"a Lock that is canceled while its request is in flight returns at once, and leaves the lock free"},
	{"Faults/LostReply", testLostReply,
		"redlatch resends a call if its connection breaks, so the adapter must return or wrap the network error"},
	{"Faults/DuplicateRequests", testDuplicateRequests,
		"a client may retry, because every script is safe to run twice"},
	{"Faults/FlushedScriptCache", testFlushedScriptCache,
		"locks keep working when a server forgets its scripts"},
	{"Faults/ClosedConnections", testClosedConnections,
		"holders and waiters carry on when the server closes all connections"},
	{"Faults/HungMinority", testHungMinority,
		"locks do not wait for a minority of the nodes"},
	{"Faults/StallLeavesThePoolAlone", testStallLeavesThePoolAlone,
		"the client belongs to the application, so an adapter never closes its idle connections"},
	{"Faults/HungServer", testHungServer,
		"a call returns within Options.MaxOverrun of its context's end, and its late reply never reaches another call"},
	{"Faults/SilentSubscription", testSilentSubscription,
		"a subscription whose connection has gone silent is replaced, so Subscribe must end with its context even then"},
	{"Faults/DroppedConnections", testDroppedConnections,
		"a connection on which a call has timed out is discarded, so that leases survive when a gateway drops it silently"},
}

// stats returns the counters of the proxy in front of the first node, which every kind of lock uses.
func (p *process) stats() proxy.Stats { return p.proxies[0].Stats() }

// fillPools leaves each of the process's clients with several idle connections.
func (e *env) fillPools(p *process) {
	e.Helper()
	for i, node := range p.nodes {
		e.fillPool(node, p.proxies[i])
	}
}

// warmUp caches the scripts of l, so that the next request that a fault hits is one that changes the lock.
func (e *env) warmUp(l redlatch.Locker) {
	e.Helper()
	e.release(e.lock(l))
}

func testCanceledInFlight(e *env) {
	us, them := e.newProxiedProcess(redlatch.Options{}), e.newProcess(redlatch.Options{})
	for _, c := range e.conflicts(us, them) {
		e.warmUp(c.ours)
		us.onEachProxy(func(p *proxy.Proxy) { p.Stall(proxy.Replies) })
		before := us.stats()

		ctx, cancel := context.WithCancel(e.ctx)
		returned := async(func() error {
			_, err := c.ours.Lock(ctx)
			return err
		})
		e.waitFor("the server to reply to Lock", func() bool {
			now := us.stats()
			return now.Requests > before.Requests && now.Replies > before.Replies
		})
		cancel()
		e.wantError(receive(e, "the canceled Lock to return", returned), context.Canceled, "the canceled Lock")

		us.onEachProxy((*proxy.Proxy).Resume)
		e.release(e.lock(c.theirs))
	}
}

func testLostReply(e *env) {
	us, them := e.newProxiedProcess(redlatch.Options{}), e.newProcess(redlatch.Options{})

	// A lock needs only a majority, so any one node may be left out.
	dropped := func() (total int) {
		us.onEachProxy(func(p *proxy.Proxy) { total += p.Stats().Dropped })
		return total
	}

	for _, c := range e.conflicts(us, them) {
		e.warmUp(c.ours)

		before := dropped()
		us.onEachProxy((*proxy.Proxy).DropReply)
		lease := e.lock(c.ours)
		e.waitFor("the reply to Lock to be dropped", func() bool { return dropped() > before })
		e.wantHeld(c.theirs)

		before = dropped()
		us.onEachProxy((*proxy.Proxy).DropReply)
		e.releaseWithRetries(lease)
		e.waitFor("the reply to Release to be dropped", func() bool { return dropped() > before })
		e.release(e.lock(c.theirs))
		us.onEachProxy((*proxy.Proxy).Heal)
	}
}

// releaseWithRetries is like release for a request that the client may send twice by itself. The second copy
// finds the lock gone, which looks like a lost lease.
func (e *env) releaseWithRetries(lease *redlatch.Lease) {
	e.Helper()
	e.must(context.Cause(lease.Context()), "the lease before its release")
	if err := lease.Release(e.ctx); !errors.Is(err, redlatch.ErrLost) {
		e.must(err, "Release")
	}
}

func testDuplicateRequests(e *env) {
	us, them := e.newProxiedProcess(redlatch.Options{}), e.newProcess(redlatch.Options{})
	us.onEachProxy(func(p *proxy.Proxy) { p.Duplicate(true) })

	for _, c := range e.conflicts(us, them) {
		lease := e.lock(c.ours)
		e.must(lease.Confirm(e.ctx), "Confirm")
		e.wantHeld(c.theirs)
		e.releaseWithRetries(lease)
		e.release(e.lock(c.theirs))
	}
	if us.stats().Duplicated == 0 {
		e.Skip("the server ran none of the duplicates, perhaps because it requires a password")
	}
}

func testFlushedScriptCache(e *env) {
	us := e.newProxiedProcess(redlatch.Options{})
	lease := e.lock(us.Mutex("mutex"))
	e.must(lease.Confirm(e.ctx), "Confirm")

	// Count the requests that contain the script's source. Another case may reload the script right after a
	// flush, so flush repeatedly until this process has had to send the source itself.
	us.proxies[0].Mark("-- extend.lua")
	before := us.stats().Marked
	e.waitFor("a script to be sent in full", func() bool {
		for _, addr := range e.addrs {
			if _, err := resp.Do(e.ctx, addr, "SCRIPT", "FLUSH"); err != nil {
				e.Skipf("SCRIPT FLUSH failed: %v", err)
			}
		}
		e.must(lease.Confirm(e.ctx), "Confirm after SCRIPT FLUSH")
		return us.stats().Marked > before
	})
	e.release(lease)
}

func testClosedConnections(e *env) {
	holder, waiter := e.newProxiedProcess(redlatch.Options{}), e.newProxiedProcess(redlatch.Options{})
	lease := e.lock(holder.Mutex("mutex"))
	acquired := e.enqueue(waiter, waiter.Mutex("mutex"))
	e.fillPools(holder)

	for _, p := range []*process{holder, waiter} {
		p.onEachProxy(func(p *proxy.Proxy) { p.Cut() })
	}
	e.lock(holder.Mutex("another")) // the closed connections in the pool must not make this fail
	e.must(lease.Confirm(e.ctx), "Confirm")

	e.release(lease)
	e.must(receive(e, "the waiter to get the lock", acquired), "the waiter's Lock")
}

func testHungMinority(e *env) {
	if len(e.addrs) < 3 {
		e.Skip("a minority needs at least three servers")
	}
	opts := redlatch.Options{Timeout: time.Minute} // waiting for the hung node would outlast the case
	us, them := e.newProxiedProcess(opts), e.newProxiedProcess(opts)
	for _, p := range []*process{us, them} {
		e.warmUp(p.Mutex("mutex"))
		p.proxies[0].Stall(proxy.Both)
		defer p.proxies[0].Resume()
	}
	before := us.stats().Requests

	lease := e.lock(us.Mutex("mutex"))
	e.waitFor("a request to the hung node", func() bool { return us.stats().Requests > before })
	e.must(lease.Confirm(e.ctx), "Confirm")
	acquired := e.enqueue(them, them.Mutex("mutex"))
	e.release(lease)
	e.must(receive(e, "the waiter to get the lock", acquired), "the waiter's Lock")
}

func testStallLeavesThePoolAlone(e *env) {
	e.addrs = e.addrs[:1]
	us := e.newProxiedProcess(redlatch.Options{Timeout: 300 * time.Millisecond})
	p := us.proxies[0]
	e.fillPools(us)
	time.Sleep(200 * time.Millisecond) // the client may be closing connections that its pool has no room for
	before := p.Recordings()

	p.Stall(proxy.Both)
	_, err := us.Mutex("mutex").TryLock(e.ctx)
	e.wantError(err, redlatch.ErrNoReply, "TryLock while the server hangs")
	time.Sleep(200 * time.Millisecond) // TryLock does not wait for the adapter to notice the timeout
	p.Resume()
	e.eventually(nil, "locking after the server has recovered", func() error { return us.Ping(e.ctx) })

	// A client may close a connection on which a call timed out. The others were not involved.
	for i, after := range p.Recordings()[:len(before)] {
		wasIdle := len(after.Sent) == len(before[i].Sent)
		if wasIdle && after.Closed && !before[i].Closed {
			e.Fatal("an idle connection was closed after a call on another connection had timed out")
		}
	}
}

func testHungServer(e *env) {
	s, p := e.connectThroughProxy(e.addrs[0])
	e.mustSend(s, e.script(`return 1`))
	methods := e.methodsOf(s)
	p.Stall(proxy.Replies)

	const timeout = 100 * time.Millisecond
	ctx, cancel := context.WithTimeout(e.ctx, timeout)
	defer cancel()
	returned := async(func() error {
		return concurrently(len(methods), func(i int) error {
			if reply, err := methods[i].send(ctx, e.script(`return 'late'`)); err == nil {
				return fmt.Errorf("%s returned %#v, although no reply arrived", methods[i].name, reply)
			}
			return nil
		})
	})
	select {
	case err := <-returned:
		e.must(err, "calling a hung server")
	case <-time.After(timeout + e.opts.MaxOverrun):
		e.Fatalf("a call had not returned %v after its deadline", e.opts.MaxOverrun)
	}

	// The late replies must not be taken for those of other calls. Connections that the client has given up
	// may still cause errors.
	p.Resume()
	for _, m := range methods {
		e.eventually(nil, m.name+" after the server has recovered", func() error {
			reply, err := m.send(e.ctx, e.script(`return 'current'`))
			if err == nil {
				e.must(checkReply(reply, nil, "current"), m.name+" after a call had timed out")
			}
			return err
		})
	}
}

func testSilentSubscription(e *env) {
	e.addrs = e.addrs[:1]
	holder, waiter := e.newProcess(redlatch.Options{}), e.newProxiedProcess(withoutPolling)
	implements[core.Subscriber](e, waiter.nodes[0])
	lease := e.lock(holder.Mutex("mutex"))
	acquired := e.enqueue(waiter, waiter.Mutex("mutex"))
	e.waitFor("the waiter to subscribe", func() bool { return waiter.count(observe.Subscribed) > 0 })

	p := waiter.proxies[0]
	defer p.Cut() // lets the client close quickly
	if p.ForgetMatching("\nSUBSCRIBE\r")+p.ForgetMatching("\nsubscribe\r") == 0 {
		e.Fatal("no connection has carried SUBSCRIBE")
	}
	e.waitFor("the waiter to subscribe again", func() bool { return waiter.count(observe.Subscribed) > 1 })

	e.release(lease)
	e.must(receive(e, "the waiter to get the lock", acquired), "the waiter's Lock")
}

// A lease with the default options has 20 s left when its first extension is due. To avoid waiting 10 s for that,
// testDroppedConnections uses an Expiry of 20 s and starts extending almost at once.
func testDroppedConnections(e *env) {
	const expiry = 20 * time.Second
	const defaultTimeout = 3 * time.Second // it limits the time between retransmissions
	us := e.newProxiedProcess(redlatch.Options{
		Expiry: expiry, ExtensionCadence: 100 * time.Millisecond, Timeout: defaultTimeout,
	})
	var lease *redlatch.Lease
	e.eventually(nil, "locking", func() (err error) { // a busy machine may exceed that timeout
		lease, err = us.Mutex("mutex").Lock(e.ctx)
		return err
	})
	e.fillPools(us)

	us.onEachProxy(func(p *proxy.Proxy) { p.Forget() })
	droppedAt := time.Now()
	defer us.onEachProxy(func(p *proxy.Proxy) { p.Cut() }) // lets the clients close quickly

	e.waitFor("an extension after the connections were dropped", func() bool {
		e.must(context.Cause(lease.Context()), "the lease")
		return lease.ValidUntil().After(droppedAt.Add(expiry)) // only a later request can achieve this
	})
	e.wantHeld(e.newProcess(redlatch.Options{}).Mutex("mutex"))
}
