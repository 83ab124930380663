package workload

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch"
)

// ClientConfig holds what may differ between the clients of a test.
type ClientConfig struct {
	Name  string // must be unique in the test
	Seed  uint64
	Nodes []redlatch.Scripter

	// Expiry, if not 0, replaces the one in Config.Options. It must not exceed [Config.MaxTTL].
	Expiry time.Duration
	// NoSemaphores is for clients that do not agree on the first node, or cannot reach it.
	NoSemaphores bool
	// WantsMostPermits makes the client ask for just over half of a hot semaphore's permits. Its workers then follow each
	// other as they do on a mutex, while other clients' permits come and go beside them.
	WantsMostPermits bool
}

// A Client stands for one instance of an application.
type Client struct {
	ClientConfig
	workload *Workload
	provider atomic.Pointer[provider]
	stop     context.CancelFunc
}

// Start adds a client and starts its workers.
func (w *Workload) Start(config ClientConfig) (*Client, error) {
	config.Expiry = cmp.Or(config.Expiry, w.config.Options.Expiry)
	c := &Client{ClientConfig: config, workload: w}
	if _, err := c.replaceProvider(); err != nil {
		return nil, err
	}

	var ctx context.Context
	ctx, c.stop = context.WithCancel(context.Background())
	w.mu.Lock()
	w.clients = append(w.clients, c)
	w.mu.Unlock()

	w.running.Go(func() { c.run(ctx) })
	return c, nil
}

func (c *Client) run(ctx context.Context) {
	var workers sync.WaitGroup
	for i := range c.workload.config.Workers {
		workers.Go(func() { c.newWorker(i).run(ctx) })
	}
	workers.Wait()
	c.newWorker(-1).closeProvider(c.provider.Load())
}

func (c *Client) newWorker(index int) *worker {
	return &worker{
		Workload: c.workload, client: c, index: index, name: fmt.Sprintf("%s/%d", c.Name, index),
		rng: rand.New(rand.NewPCG(c.Seed, uint64(index))),
	}
}

// Stop makes the client release its locks and close its provider. It does not wait for that.
func (c *Client) Stop() {
	w := c.workload
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clients = slices.DeleteFunc(w.clients, func(other *Client) bool { return other == c })
	c.stop()
}

// A provider remembers what the workload has done to a redlatch.Provider.
type provider struct {
	*redlatch.Provider
	drainedAt atomic.Pointer[time.Time] // when Shutdown or Close was first called
	closing   atomic.Bool               // Close has been called
	closed    atomic.Bool               // Shutdown or Close has succeeded

	mu         sync.Mutex
	running    int       // functions under Do or election.Run, and calls that change owned locks
	lastReturn time.Time // of such work
}

// trackWork records that work for which Close waits is running, until done is called.
func (p *provider) trackWork() (done func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running++

	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.running--
		p.lastReturn = time.Now()
	}
}

// hasRunWorkSince reports whether such work was running at t or later.
func (p *provider) hasRunWorkSince(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.running > 0 || !p.lastReturn.Before(t)
}

func (p *provider) markDraining() {
	now := time.Now()
	p.drainedAt.CompareAndSwap(nil, &now)
}

// replaceProvider gives the client a new provider, and returns the previous one.
func (c *Client) replaceProvider() (*provider, error) {
	opts := c.workload.config.Options
	opts.Expiry, opts.Label = c.Expiry, c.Name
	next, err := redlatch.New(&opts, c.Nodes...)
	if err != nil {
		return nil, err
	}
	return c.provider.Swap(&provider{Provider: next}), nil
}

// restart replaces the client's provider while its other workers are using it.
func (w *worker) restart(ctx context.Context) {
	previous, err := w.client.replaceProvider()
	if err != nil {
		w.violated(RuleAPI, "%s: New: %v", w.name, err)
		return
	}
	if w.oneIn(2) || !w.shutDownProvider(ctx, previous) {
		w.closeProvider(previous)
	}
}

// shutDownProvider reports whether Shutdown succeeded. The holders check that it ends none of their leases.
func (w *worker) shutDownProvider(ctx context.Context, p *provider) bool {
	ctx, cancel := context.WithTimeout(ctx, w.upTo(w.config.MaxTTL()))
	defer cancel()

	p.markDraining()
	c := w.newCall(ctx, "Shutdown", p)
	err := p.Shutdown(ctx)
	if c.checkError(err, redlatch.ErrNotReleased); err != nil {
		return false
	}
	p.closed.Store(true)
	w.count(countShutdowns)
	return true
}

func (w *worker) closeProvider(p *provider) {
	p.markDraining()
	p.closing.Store(true)
	c := w.newCall(context.Background(), "Close", p)
	err := p.Close()

	// Close may report a timeout only if some work has outlasted it. checkError rejects one if c has no deadline.
	if deadline := c.start.Add(w.config.Options.Timeout); p.hasRunWorkSince(deadline) {
		c.deadline = deadline
	}
	c.checkError(err, redlatch.ErrLost, redlatch.ErrNotReleased)
	c.checkReturnedBy(c.start.Add(w.maxCallTime()))
	p.closed.Store(true)
}
