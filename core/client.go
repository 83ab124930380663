package core

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/internal/dispatch"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/random"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/internal/workers"
)

// A Client is a set of independent Redis nodes, together with what all locks on them share: batches,
// subscriptions and options. It is safe for concurrent use.
type Client struct {
	id        string // random; the start of every acquisition's ID
	opts      Options
	timing    timing
	nodes     []*node
	wallClock wallClock // nil except in simulations

	marks    marks
	notifier *notifier
	events   *dispatch.Queue
	workers  *workers.Pool

	// Closing happens in two steps. First the work that users have started ends, and then the
	// background work that it left behind.
	userWork       workCounter     // API calls such as Lock, leases, and functions that run under a lease
	backgroundWork workCounter     // subscriptions, and requests that may outlive their API call, such as releases
	background     context.Context // canceled by Close once the user work has ended
	stopBackground context.CancelFunc

	mu         sync.Mutex
	draining   atomic.Bool // Shutdown or Close has been called, so no new lease may start; set with mu held
	closed     bool        // Close has been called
	queues     map[queueKey]*localQueue
	held       map[*heldLock]struct{}
	clockCheck *time.Timer // pending while any lock is held
	lastCheck  Instant     // when clockCheck was started
}

// NewClient returns a client for one Redis deployment, or for several independent ones. It does not
// contact them. opts may be nil.
//
// The error wraps [ErrInvalid] if an option is out of range, if there are no nodes, or if a node is
// nil, is listed twice or is unsuitable. Two nodes that turn out to be the same server are reported
// by the first calls that reach them.
func NewClient(opts *Options, nodes ...Scripter) (*Client, error) {
	c := &Client{id: random.Hex(), queues: map[queueKey]*localQueue{}, held: map[*heldLock]struct{}{}}
	if err := c.configure(opts, nodes); err != nil {
		return nil, fmt.Errorf("redlatch: %w", err)
	}

	c.background, c.stopBackground = context.WithCancel(context.Background())
	c.workers = workers.NewPool(c.background)
	c.events = dispatch.NewQueue(c.opts.Observer)
	c.wallClock, _ = nodes[0].(wallClock)
	for i, scripter := range nodes {
		c.nodes = append(c.nodes, newNode(c, i, scripter))
	}
	c.marks.writtenAt = make([]Instant, len(nodes))
	c.notifier = newNotifier(c)
	return c, nil
}

func (c *Client) configure(opts *Options, nodes []Scripter) (err error) {
	if opts == nil {
		opts = &Options{}
	}
	if c.opts, err = opts.withDefaults(); err != nil {
		return err
	}
	lockOpts := LockOptions{Expiry: opts.Expiry, ExtensionCadence: opts.ExtensionCadence, MinValidity: opts.MinValidity}
	if c.timing, err = defaultTiming.override(lockOpts, "Options", &c.opts); err != nil {
		return err
	}

	if len(nodes) == 0 {
		return invalidf("there are no nodes; pass at least one")
	}
	for i, scripter := range nodes {
		if err := c.checkScripter(scripter, nodes[:i]); err != nil {
			return invalidf("%w", &NodeError{Node: i, Err: err})
		}
	}
	return nil
}

// checkScripter returns what is wrong with a node, as far as that is visible without contacting it.
func (c *Client) checkScripter(s Scripter, earlier []Scripter) error {
	if isNil(s) {
		return errors.New("the Scripter is nil")
	}
	if i := slices.IndexFunc(earlier, func(other Scripter) bool { return equal(s, other) }); i >= 0 {
		return fmt.Errorf("it is the same Scripter as node %d", i)
	}
	if _, canWait := s.(ReplicaWaiter); c.opts.MinReplicas > 0 && !canWait {
		return fmt.Errorf("%T cannot wait for replicas, which Options.MinReplicas requires", s)
	}
	if checker, ok := s.(Checker); ok {
		return checker.Check()
	}
	return nil
}

func isNil(v any) bool {
	value := reflect.ValueOf(v)
	return !value.IsValid() || value.Kind() == reflect.Pointer && value.IsNil()
}

// equal reports whether a == b. It returns false where == would panic.
func equal(a, b any) bool {
	return reflect.ValueOf(a).Comparable() && reflect.ValueOf(b).Comparable() && a == b
}

// Options returns the client's options, with the defaults filled in.
func (c *Client) Options() Options {
	opts := c.opts
	opts.Expiry, opts.ExtensionCadence, opts.MinValidity = c.timing.ttl, c.timing.cadence, c.timing.minValidity
	return opts
}

// Shutdown closes the client gracefully. New calls fail with [ErrClosed] and waiting calls return it,
// but leases stay valid until their holders release them. When the last lease has ended, Shutdown
// calls [Client.Close]. It also waits for a lease whose fixed TTL is left to run out, because it cannot
// tell that lease from one that is in use.
//
// If ctx ends first, Shutdown returns its error and leaves the remaining leases alive. Call Close to
// end them.
func (c *Client) Shutdown(ctx context.Context) error {
	c.mu.Lock()
	c.drainLocked()
	c.mu.Unlock()

	if !c.userWork.wait(ctx) {
		return fmt.Errorf("redlatch: shutdown: locks are still in use: %w", failure.OfContext(ctx))
	}
	return c.Close()
}

// Close ends waiting calls with [ErrClosed] and ends every lease, with a cause that wraps both
// [ErrReleased] and ErrClosed. It leaves the Redis clients open. Calling it again does nothing.
//
// Locks are released at once, with two exceptions. A lock under which redlatch.Do or [Lease.Run] is
// running a function is released when that function returns. A lock with a fixed TTL that is not in
// such use is left to expire. Minimum hold times are always respected.
//
// Close waits for the releases and returns their errors. It waits at most [Options].Timeout for
// running functions and for nodes that do not reply; whatever is left then expires by its TTL. It then
// waits up to another Timeout for the observer to receive the remaining events.
func (c *Client) Close() error {
	c.mu.Lock()
	alreadyClosed := c.closed
	c.closed = true
	c.drainLocked()
	c.mu.Unlock()
	if alreadyClosed {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), c.opts.Timeout)
	defer cancel()
	err := c.closeHeldLocks()
	c.userWork.wait(ctx)
	c.stopBackground()
	c.backgroundWork.wait(ctx)

	flushCtx, cancelFlush := context.WithTimeout(context.Background(), c.opts.Timeout)
	defer cancelFlush()
	c.events.Flush(flushCtx)
	return err
}

// drainLocked refuses new leases from now on, and ends the calls that are waiting for one.
func (c *Client) drainLocked() {
	c.draining.Store(true)
	for _, q := range c.queues {
		q.failCallersLocked(errClientClosed, func(*caller) bool { return true })
	}
}

func (c *Client) closeHeldLocks() error {
	held := c.heldLocks()
	errs := make([]error, len(held))
	var wg sync.WaitGroup
	for i, h := range held {
		wg.Add(1)
		go func() {
			defer wg.Done()
			errs[i] = h.close()
		}()
	}
	wg.Wait()
	return errors.Join(errs...)
}

// beginCall counts a call as user work, unless it cannot succeed. If it returns nil, the caller must call
// c.userWork.done.
func (c *Client) beginCall(ctx context.Context) error {
	if ctx.Err() != nil {
		return failure.OfContext(ctx)
	}
	if err := c.marks.err(); err != nil {
		return err
	}

	c.userWork.add() // first, so that Close waits for any call that has not seen the flag
	if c.draining.Load() {
		c.userWork.done()
		return errClientClosed
	}
	return nil
}

// register adds h to the held locks, and returns false if the client is closing.
func (c *Client) register(h *heldLock) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining.Load() {
		return false
	}
	c.held[h] = struct{}{}
	c.userWork.add()
	if c.clockCheck == nil {
		c.lastCheck = c.now()
		c.clockCheck = time.AfterFunc(tuning.ClockCheckInterval, c.checkClocks)
	}
	return true
}

func (c *Client) unregister(h *heldLock) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.held, h)
}

func (c *Client) heldLocks() []*heldLock {
	c.mu.Lock()
	defer c.mu.Unlock()
	held := make([]*heldLock, 0, len(c.held))
	for h := range c.held {
		held = append(held, h)
	}
	return held
}

// checkClocks runs periodically while locks are held. Timers follow the monotonic clock, which stops
// while the machine is suspended, so they would fire too late after it resumes.
func (c *Client) checkClocks() {
	c.mu.Lock()
	now := c.now()
	jumped := wallClockJumped(c.lastCheck, now)
	c.lastCheck = now
	if len(c.held) == 0 {
		c.clockCheck = nil
	} else {
		c.clockCheck.Reset(tuning.ClockCheckInterval)
	}
	c.mu.Unlock()

	if jumped {
		for _, h := range c.heldLocks() {
			h.checkClocks()
		}
	}
}
