package core_test

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// A splicedContext ends with its Context, and has the values of another.
type splicedContext struct {
	context.Context
	values context.Context
}

func (c splicedContext) Value(key any) any { return c.values.Value(key) }

// endedWith returns a context that has ended with the given cause.
func endedWith(cause error) context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(cause)
	return ctx
}

// jobContexts are the ways in which a job's context can come from that of a service, and outlive the job.
var jobContexts = map[string]func(service context.Context) context.Context{
	"the service's": func(service context.Context) context.Context { return service },
	"never ending":  context.WithoutCancel,
	"with a request's values": func(service context.Context) context.Context {
		return splicedContext{service, endedWith(io.EOF)}
	},
}

func TestBindKeepsNothingForEachJob(t *testing.T) {
	for name, newContext := range jobContexts {
		fake.Subtest(t, name, func(t *testing.T) {
			lease, _ := newLease(t.Context())
			first := lease.Bind(newContext(t.Context()))

			value := new([64]byte)
			kept := weak.Make(value)
			done := lease.Bind(context.WithValue(newContext(t.Context()), userKey{}, value)).Done()
			runtime.GC()
			want.Equal(t, "the job's value is kept", kept.Value() != nil, false)
			want.Equal(t, "the jobs share a channel", done == first.Done(), true)
			want.NoError(t, cause(lease))
		})
	}
}

func TestBindKeepsNoValueOfTheFirstJob(t *testing.T) {
	lease, _ := newLease(t.Context())
	value := new([64]byte)
	kept := weak.Make(value)
	lease.Bind(context.WithValue(t.Context(), userKey{}, value))
	runtime.GC()
	want.Equal(t, "the value is kept", kept.Value() != nil, false)
	want.NoError(t, cause(lease))
}

// Bind relies on how package context finds a parent. If that changes, these children end late or lose their cause.
// Checks docs/guarantees.md#the-holder-stops-first.
func TestChildrenOfBoundContextsEndSynchronouslyWithTheLease(t *testing.T) {
	for name, newContext := range jobContexts {
		fake.Subtest(t, name, func(t *testing.T) {
			lease, end := newLease(t.Context())
			var contexts []context.Context
			for range 2 {
				bound := lease.Bind(newContext(t.Context()))
				child, cancel := context.WithTimeout(bound, time.Hour)
				defer cancel()
				contexts = append(contexts, bound, child)
			}

			end(core.ErrLost)
			for _, ctx := range append(contexts, lease.Bind(newContext(t.Context()))) {
				want.Equal(t, "cause", context.Cause(ctx), core.ErrLost)
				want.Equal(t, "error", ctx.Err(), context.Canceled)
			}
		})
	}
}

func TestBoundContextHasItsOwnValuesAndDeadline(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		lease, _ := newLease(t.Context())
		service := fake.Timeout(t, time.Hour)
		lease.Bind(context.WithValue(service, userKey{}, "alice"))
		bound := lease.Bind(context.WithValue(service, userKey{}, "bob"))

		deadline, _ := bound.Deadline()
		want.Equal(t, "time left", time.Until(deadline), time.Hour)
		want.Equal(t, "value", bound.Value(userKey{}), "bob")
		want.Equal(t, "it prints its value", strings.Contains(fmt.Sprint(bound), "bob"), true)
		want.Equal(t, "leases", len(slices.Collect(core.LeaseBackends(bound))), 1)
		synctest.Sleep(time.Hour)
		want.Equal(t, "error", bound.Err(), context.DeadlineExceeded)
	})
}

// Checks docs/guarantees.md#the-holder-stops-first.
func TestWrapperDoesNotChangeHowOtherBoundContextsEnd(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		outer, endOuter := newLease(t.Context())
		inner, _ := newLease(t.Context())
		first := inner.Bind(splicedContext{outer.Context(), endedWith(io.EOF)})
		second := inner.Bind(splicedContext{outer.Context(), endedWith(errWork)})
		plain := inner.Bind(outer.Context())

		endOuter(core.ErrLost)
		want.Equal(t, "cause, without a delay", context.Cause(plain), core.ErrLost)
		synctest.Wait()
		want.Equal(t, "the first wrapper's error", first.Err(), context.Canceled)
		want.Equal(t, "the second wrapper's cause", context.Cause(second), context.Canceled)
	})
}

func TestBoundContextHasTheCauseOfItsParent(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		lease, _ := newLease(t.Context())
		first, second := lease.Bind(endedWith(io.EOF)), lease.Bind(endedWith(errWork))
		want.Equal(t, "first cause", context.Cause(first), io.EOF)
		want.Equal(t, "second cause", context.Cause(second), errWork)

		// A context of another package can have a channel of its own, and take its cause from its parent.
		own, cancel := context.WithCancel(t.Context())
		bound := lease.Bind(splicedContext{own, endedWith(errWork)})
		cancel()
		synctest.Wait()
		want.Equal(t, "a wrapper's cause", context.Cause(bound), errWork)
	})
}
