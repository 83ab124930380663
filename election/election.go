package election

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/internal/solo"
)

// Run stands for election until ctx ends or lead fails, and returns lead's error or nil. Whenever this process becomes the
// leader, Run calls lead. Its context ends with the leadership, or with ctx, and lead must return soon then. The context carries
// the lease ([redlatch.FromContext]), whose token is the number of the term.
//
// After the end of a term Run stands again, whatever lead returns, such as [net/http.ErrServerClosed]. If lead returns nil before,
// it steps down: others get their chance, and Run stands again. Any other error before the end of the term ends Run.
//
// An outage ends the term, but not Run. If an operator has to mend something, such as a wrong password, Run returns the error
// in its first minute, before the first term. Later nobody may read it: Run tries again, at least every 30 s, and the observer gets
// the error ([redlatch.Options].Observer). A closed provider ends Run at any time. So does [redlatch.ErrInvalid], for example if
// several can hold the lock at a time.
func Run(ctx context.Context, office redlatch.Locker, lead func(ctx context.Context) error) error {
	if err := forOne(office); err != nil {
		return err
	}
	office = redlatch.WaitForReady(termed{office})
	began, before, pause := time.Now(), false, firstPause
	for {
		led, over, failed := false, false, error(nil)
		err := redlatch.Do(ctx, office, func(ctx context.Context) error {
			led = true
			failed = lead(ctx)
			over = ctx.Err() != nil
			if over && (errors.Is(failed, context.Cause(ctx)) || errors.Is(failed, ctx.Err())) {
				failed = nil // it says why it has stopped
			}
			return failed
		})
		var node *redlatch.NodeError
		switch {
		case failed != nil && (!over || ctx.Err() != nil):
			return failed
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, redlatch.ErrClosed):
			return err
		case led:
			before, pause = true, firstPause
			continue
		case errors.Is(err, redlatch.ErrInvalid), !errors.As(err, &node), !before && time.Since(began) < time.Minute:
			return err
		}
		select {
		case <-time.After(backoff.Jitter(pause)):
		case <-ctx.Done():
			return nil
		}
		pause = min(2*pause, maxPause)
	}
}

// The pause between two tries to stand, where a person has to mend something, doubles from firstPause to maxPause.
const (
	firstPause = time.Second
	maxPause   = 20 * time.Second
)

// termed is a Locker whose leases have the token that everybody sees as the number of the term.
type termed struct{ redlatch.Locker }

func (t termed) Lock(ctx context.Context) (*redlatch.Lease, error) {
	lease, err := t.Locker.Lock(solo.Request(ctx))
	if err == nil {
		lease.Token() // others read it from the nodes, which remember only tokens that have been read
	}
	return lease, err
}

func (t termed) Unwrap() redlatch.Locker { return t.Locker }

// forOne returns the error for a lock that does not elect one.
func forOne(office redlatch.Locker) error {
	if lock, ok := core.Innermost(office).(*core.Resource); ok && lock.Spec().Capacity >= 2*lock.Spec().Weight {
		return fmt.Errorf("%w: %s %q may be held by several at a time, and a leader is one", redlatch.ErrInvalid, lock.Spec().Type, office.Name())
	}
	return nil
}

// A Term is the time for which one process leads.
type Term struct {
	Number int64     // its fencing token: higher than in every earlier term
	Leader string    // the leader's Options.Label
	Since  time.Time // by the servers' clocks
}

// Current returns the present term; nil: nobody leads. It returns the errors of [admin.Inspect].
func Current(ctx context.Context, office redlatch.Locker) (*Term, error) {
	state, err := admin.Inspect(ctx, office)
	if err != nil || !state.Held || len(state.Holders) == 0 || state.Holders[0].Revoked || state.Holders[0].Released {
		return nil, err
	}
	leader := state.Holders[0]
	return &Term{Number: leader.Token, Leader: leader.Label, Since: leader.Since}, nil
}

// Watch returns the present term and each later one, until ctx ends. It calls [Current] at that interval, and yields what has
// changed: nil if nobody leads, and an error if the nodes cannot say.
func Watch(ctx context.Context, office redlatch.Locker, every time.Duration) iter.Seq2[*Term, error] {
	return func(yield func(*Term, error) bool) {
		tick := time.NewTicker(every)
		defer tick.Stop()
		last := ""
		for {
			term, err := Current(ctx, office)
			if ctx.Err() != nil {
				return
			}
			state := fmt.Sprint(term != nil, err != nil)
			if term != nil {
				state = fmt.Sprint(term.Number)
			}
			if state != last && !yield(term, err) {
				return
			}
			last = state
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	}
}
