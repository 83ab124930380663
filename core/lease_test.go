//go:build go1.25

package core_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/fake"
	"github.com/redlatch/redlatch/internal/want"
)

// These tests use custom leases, which share everything in lease.go with those of real locks.

var errWork = errors.New("the work failed")

func TestLeaseContextHasTheValuesButNotTheLifetimeOfItsParent(t *testing.T) {
	parent, cancel := context.WithTimeout(context.WithValue(t.Context(), userKey{}, "alice"), time.Hour)
	lease, _ := core.NewLease(parent, core.LeaseConfig{})
	cancel()

	ctx := lease.Context()
	want.NoError(t, ctx.Err())
	want.Equal(t, "value", ctx.Value(userKey{}), "alice")
	if _, ok := ctx.Deadline(); ok {
		t.Error("the context has its parent's deadline")
	}
	if carried, _ := core.FromContext(ctx); carried != lease {
		t.Error("the context does not carry the lease")
	}
	if _, ok := core.FromContext(core.WithoutLeases(ctx)); ok {
		t.Error("WithoutLeases has kept the lease")
	}
}

func TestFirstCauseEndsEverythingThatDependsOnALease(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		lease, end := core.NewLease(t.Context(), core.LeaseConfig{})
		bound, lost := lease.Bind(t.Context()), lease.Lost()
		end(core.ErrLost)
		end(errWork)

		for _, ctx := range []context.Context{lease.Context(), bound, lease.Bind(t.Context())} {
			want.Equal(t, "cause", context.Cause(ctx), core.ErrLost)
		}
		want.Equal(t, "Lost is closed", fake.IsClosed(lost), true)
		want.ErrorIs(t, lease.Confirm(t.Context()), core.ErrLost)
		want.ErrorIs(t, lease.Release(t.Context()), core.ErrLost)
	})
}

func TestLeaseForgetsBoundContextsThatHaveEnded(t *testing.T) {
	lease, _ := core.NewLease(t.Context(), core.LeaseConfig{})
	value, collected := new([64]byte), make(chan struct{})
	runtime.AddCleanup(value, func(struct{}) { close(collected) }, struct{}{})

	ctx, cancel := context.WithCancel(context.WithValue(t.Context(), userKey{}, value))
	bound := lease.Bind(ctx)
	cancel()
	want.ErrorIs(t, bound.Err(), context.Canceled)

	for range 1000 {
		runtime.GC()
		select {
		case <-collected:
			want.NoError(t, cause(lease))
			return
		case <-time.After(5 * ms):
		}
	}
	t.Error("the lease still refers to the context")
}

func TestConcurrentReleasesShareOneResult(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var lease *core.Lease
		releases := 0
		lease, _ = core.NewLease(t.Context(), core.LeaseConfig{Release: func(context.Context) error {
			want.ErrorIs(t, cause(lease), core.ErrReleased)
			releases++
			time.Sleep(time.Second)
			return errWork
		}})
		lost := lease.Lost()

		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() { want.Equal(t, "Release", lease.Release(t.Context()), errWork) })
		}
		wg.Wait()
		want.Equal(t, "releases", releases, 1)
		want.Equal(t, "Lost is closed", fake.IsClosed(lost), false)
	})
}

func TestRunResult(t *testing.T) {
	for name, tt := range map[string]struct {
		fnErr, releaseErr error
		message           string
	}{
		"success":                   {nil, nil, "<nil>"},
		"function fails":            {errWork, nil, "the work failed"},
		"release fails":             {nil, io.EOF, "<nil>"},
		"lost":                      {nil, core.ErrLost, "lease lost"},
		"function fails and lost":   {errWork, core.ErrLost, "the work failed; lease lost"},
		"function returns the loss": {core.ErrLost, core.ErrLost, "lease lost"},
	} {
		t.Run(name, func(t *testing.T) {
			release := func(context.Context) error { return tt.releaseErr }
			lease, _ := core.NewLease(t.Context(), core.LeaseConfig{Release: release})
			err := lease.Run(t.Context(), func(ctx context.Context) error {
				if carried, _ := core.FromContext(ctx); carried != lease || ctx.Err() != nil {
					t.Error("the context does not carry the live lease")
				}
				return tt.fnErr
			})
			want.Equal(t, "error", fmt.Sprint(err), tt.message)
			want.ErrorIs(t, cause(lease), core.ErrReleased)
		})
	}
}

func TestRunSkipsTheFunctionIfTheLeaseHasEnded(t *testing.T) {
	released := false
	lease, end := core.NewLease(t.Context(), core.LeaseConfig{Release: func(context.Context) error {
		released = true
		return nil
	}})
	end(core.ErrLost)
	want.ErrorIs(t, lease.Run(t.Context(), nil), core.ErrNotRun, core.ErrLost)
	want.Equal(t, "released", released, true)
}

func TestRunHidesErrNotRunOfANestedCall(t *testing.T) {
	lease, _ := core.NewLease(t.Context(), core.LeaseConfig{})
	err := lease.Run(t.Context(), func(context.Context) error {
		return errors.Join(core.ErrNotRun, &core.NodeError{Err: io.EOF})
	})
	want.ErrorIsNot(t, err, core.ErrNotRun)
	want.ErrorIs(t, err, io.EOF)
	want.Equal(t, "wraps a NodeError", errors.As(err, new(*core.NodeError)), true)
}

func TestRunReleasesAfterPanicOrGoexit(t *testing.T) {
	for _, exit := range []func(){func() { panic("boom") }, runtime.Goexit} {
		lease, _ := core.NewLease(t.Context(), core.LeaseConfig{})
		var wg sync.WaitGroup
		wg.Go(func() {
			defer func() { _ = recover() }()
			_ = lease.Run(t.Context(), func(context.Context) error { exit(); return nil })
			t.Error("Run returned")
		})
		wg.Wait()
		want.ErrorIs(t, cause(lease), core.ErrReleased)
	}
}

func TestZeroLeaseConfig(t *testing.T) {
	lease, end := core.NewLease(t.Context(), core.LeaseConfig{})
	want.Equal(t, "Slot", lease.Slot(), -1)
	want.Equal(t, "ValidUntil", lease.ValidUntil(), time.Time{})
	want.NoError(t, lease.Confirm(t.Context()))
	want.ErrorIs(t, lease.Extend(t.Context(), time.Second), core.ErrInvalid)
	want.ErrorIs(t, lease.HoldAtLeast(t.Context(), time.Second), core.ErrInvalid)

	end(nil)
	want.ErrorIs(t, lease.Confirm(t.Context()), context.Canceled)
}

func TestLeaseConfigIsUsed(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var requestFuncs []func() // one for each call of Listen; calling it requests a release
		lease, _ := core.NewLease(t.Context(), core.LeaseConfig{
			Lock:    newMutex(t, nil, fake.NewNode()),
			Token:   7,
			Permit:  3,
			Confirm: func(context.Context) error { return errWork },
			Listen:  func(request func()) { requestFuncs = append(requestFuncs, request) },
		})
		want.Equal(t, "Name", lease.Name(), "m")
		want.Equal(t, "Token", lease.Token(), 7)
		want.Equal(t, "Slot", lease.Slot(), 2)
		want.ErrorIs(t, lease.Confirm(t.Context()), errWork)

		lease.ReleaseRequested()
		requestFuncs[0]()
		requestFuncs[0]()
		want.Equal(t, "requested", fake.IsClosed(lease.ReleaseRequested()), true)
		want.Equal(t, "calls of Listen", len(requestFuncs), 1)
	})
}

// A custom lease is not ended by the time that ValidUntil returns. The function has to end it, as it does here,
// so Release must call the function.
func TestReleaseChecksTheDeadlineOfACustomLease(t *testing.T) {
	var end context.CancelCauseFunc
	lease, end := core.NewLease(t.Context(), core.LeaseConfig{ValidUntil: func() time.Time {
		end(core.ErrLost)
		return fake.Start
	}})
	want.ErrorIs(t, lease.Release(t.Context()), core.ErrLost)
}
