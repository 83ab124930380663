package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// calls counts what is under way, so that Close can wait for it.
type calls struct {
	Closed chan struct{} // closed by Close
	closed atomic.Bool
	count  atomic.Int64
	still  chan struct{} // of capacity 1: the set is closed, and nothing is under way
}

// IsClosed reports whether Close has been called.
func (c *calls) IsClosed() bool { return c.closed.Load() }

// Enter counts a user's call in, and reports whether it may begin. [calls.Ended] follows in either case.
func (c *calls) Enter() bool {
	c.count.Add(1) // first: Close waits for a call that has not seen it
	return !c.closed.Load()
}

// Begun counts a call to a node in, until its answer has been taken.
func (c *calls) Begun() { c.count.Add(1) }

// Ended counts a call out. A call that follows from it has been counted in before.
func (c *calls) Ended() {
	if c.count.Add(-1) == 0 && c.closed.Load() {
		select {
		case c.still <- struct{}{}:
		default:
		}
	}
}

// settle waits until no call is under way.
func (c *calls) settle(ctx context.Context) {
	for c.count.Load() > 0 && ctx.Err() == nil {
		await(ctx, c.still)
	}
}

// await waits for a channel or the end of ctx, and reports whether the channel is ready: if both are, that must not depend on chance.
func await(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
	}
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// maxClosing is how many leases Close releases at a time: clients have few connections,
// and a timeout for a call that waits for one.
const maxClosing = 128

// lastTries is how many times Close tries again at once what has failed on a node: its connection may have been
// dead before. A majority has confirmed each release by then, and nobody comes back to the others.
const lastTries = 3

// Close ends waiting calls, releases every lease and returns when that is done, when nothing
// has been given back for the window, or when Expiry has passed, by which what is left ends
// by itself. Further calls do nothing.
func (s *Set) Close() error {
	if s.Calls.closed.Swap(true) {
		return nil
	}
	close(s.Calls.Closed)
	s.Schedule.retryAll() // the last chance

	ctx, cancel := context.WithTimeout(context.Background(), s.Opt.Expiry)
	defer cancel()
	hope := time.AfterFunc(s.Opt.Window(), cancel) // of another answer
	defer hope.Stop()
	leases := s.Schedule.leases()
	errs := make([]error, len(leases))
	var wg sync.WaitGroup
	var taken atomic.Int64
	release := func() {
		for i := taken.Add(1) - 1; i < int64(len(leases)); i = taken.Add(1) - 1 {
			if errs[i] = leases[i].Close(ctx); errs[i] == nil {
				hope.Reset(s.Opt.Window())
			}
		}
	}
	for range min(len(leases), maxClosing) {
		wg.Go(release)
	}
	wg.Wait()
	for range lastTries {
		s.Calls.settle(ctx)
		if ctx.Err() != nil || !s.Schedule.retryAll() {
			break
		}
	}
	s.Schedule.close()
	for _, n := range s.Nodes {
		defer n.prompt.close()
		n.Waiters.stop(ctx)
		n.Holders.stop(ctx)
	}
	s.Calls.settle(ctx)
	s.Observer.await(ctx)
	s.window.close()
	s.silence.close()
	return errors.Join(errs...)
}
