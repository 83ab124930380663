package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/script"
)

// errLeft is the failure of a node that may yet answer. errRemains is the failure of a node that refused, perhaps because of
// an earlier hold of this process.
var (
	errShut    = errors.New("the provider is closed")
	errUnasked = errors.New("before anything was asked")
	errSoon    = errors.New("no answer as soon as usual")
	errLeft    = errors.New("no answer before the caller left")
	errDropped = errors.New("the provider is closed, or too many removals wait already")
	errRemains = errors.New("it refused, probably because of this process's own earlier hold, whose removal is not confirmed yet")
)

// errorf returns an error of the lock.
func (l *Lock) errorf(sentinel error, format string, args ...any) error {
	return failure.Errorf("%w: %s %q: %w", sentinel, l.Named, l.Name, fmt.Errorf(format, args...))
}

// failed is the error for nodes that failed.
func (l *Lock) failed(failures error) error {
	return failure.Errorf("redlatch: %s %q: %w", l.Named, l.Name, failures)
}

// closed is the error for a call on a closed provider.
func (l *Lock) closed() error {
	return fmt.Errorf("%w: %s %q: %w", core.ErrClosed, l.Named, l.Name, errShut)
}

// unasked is the error for a call whose context had ended before anything was sent.
func (l *Lock) unasked(ctx context.Context) error {
	return failure.Errorf("redlatch: %s %q: %w %w", l.Named, l.Name, failure.EndOf(ctx), errUnasked)
}

// says is the error for a call that began then and returns without the lock: because of the nodes' failures or, if there are none,
// since others stand in the way for certain. place is that in line, -1: none.
func (l *Lock) says(ctx context.Context, failures error, began quorum.Time, place int) error {
	refused := fmt.Errorf("%w: %s %q is held or waited for by others", failure.ErrNotAcquired, l.Named, l.Name)
	waited := l.set.Since(began).Round(time.Millisecond)
	switch {
	case ctx.Err() == nil && failures == nil:
		return refused
	case ctx.Err() == nil:
		return l.failed(failures)
	case failures != nil:
		return failure.Errorf("redlatch: %s %q: %w after %v: %w", l.Named, l.Name, failure.EndOf(ctx), waited, failures)
	case place >= 0:
		return failure.Errorf("%w: %w after %v, at place %d in line", refused, failure.EndOf(ctx), waited, place+1)
	}
	return failure.Errorf("%w: %w after %v", refused, failure.EndOf(ctx), waited)
}

// says is the error for a call that ends with the hold as it is.
func (h *hold) says(ctx context.Context, began quorum.Time) error {
	l, err, of := h.lock, h.lock.set.ErrNoAnswer, silent
	switch took := l.set.Since(began); {
	case h.final != nil:
		return h.final
	case h.m.Reason == quorum.Late:
		err = fmt.Errorf("granted too late: a majority took %v, the window is %v less the drift, %v",
			took.Round(time.Millisecond), l.set.Opt.Window(), time.Duration(l.rules.Drift))
		of = func(r *quorum.Record) bool { return r.Vote() == quorum.Grants }
	case h.m.Taken(), ctx.Err() != nil && h.m.Waited():
		return l.says(ctx, nil, began, h.m.Place()) // or they had it until now
	case ctx.Err() != nil:
		err = errLeft
	case took < l.set.Opt.Window():
		err = errSoon
	}
	return l.says(ctx, cmp.Or(h.failures(err, of), h.failures(errLeft, each)), began, -1) // or all have answered, only just
}

// silent and each choose nodes.
func silent(r *quorum.Record) bool { return r.Vote() == quorum.Silent }
func each(*quorum.Record) bool     { return true }

// failures joins the nodes' failures. A node without one has the failure otherwise, if of chooses it.
func (h *hold) failures(otherwise error, of func(*quorum.Record) bool) error {
	var errs []error
	for i, n := range h.lock.nodes {
		err := h.seats[i].err
		if err == nil && otherwise != nil && of(&h.m.On[i]) {
			err = n.Health.Silence(otherwise)
		}
		if err != nil {
			errs = append(errs, n.Failed(h.lock.explain(err)))
		}
	}
	return errors.Join(errs...)
}

// inScript is what a server adds to an error within a script: the script's hash and line.
var inScript = regexp.MustCompile(` script: [0-9a-f]{40}, on @\w+:\d+\.?`)

// explain returns a node's failure with a text that says what it means for this lock, where what the client or the server
// says would not.
func (l *Lock) explain(err error) error {
	text := err.Error()
	switch {
	case errors.Is(err, core.ErrClosed):
		return failure.Say("the client was closed"+strings.TrimPrefix(text, core.ErrClosed.Error()), err)
	case failure.Has(err, "WRONGTYPE"):
		kept := "zset"
		if l.like.Kind == script.Mutex {
			kept = "string"
		}
		return failure.Say(fmt.Sprintf("another program, or a lock of another kind, has its data at one of this lock's keys (WRONGTYPE). TYPE should say: %q %s, %q zset",
			l.like.Keys[0], kept, l.line), err)
	case inScript.MatchString(text):
		return failure.Say(strings.TrimSpace(inScript.ReplaceAllString(text, "")), err)
	}
	return err
}
