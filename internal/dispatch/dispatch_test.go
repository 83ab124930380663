package dispatch_test

import (
	"context"
	"log"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/internal/dispatch"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/observe"
)

func TestNilQueueDiscardsEvents(t *testing.T) {
	q := dispatch.NewQueue(nil)
	want.Equal(t, "queued", q.EmitAlways(observe.Event{}), false)
	q.Flush(t.Context())
}

func TestEventsBeyondTheLimitAreCountedAsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []observe.Event
		q := dispatch.NewQueue(func(e observe.Event) { got = append(got, e) })
		for i := range tuning.MaxQueuedEvents + 3 {
			want.Equal(t, "queued", q.Emit(observe.Event{Count: i}), i < tuning.MaxQueuedEvents)
		}
		q.EmitAlways(observe.Event{Kind: observe.Released})
		q.Emit(observe.Event{})
		start := time.Now()
		q.Flush(t.Context())

		for i, e := range got[:tuning.MaxQueuedEvents] {
			want.Equal(t, "event", e, observe.Event{Count: i, Time: start})
		}
		want.Equal(t, "last events", got[tuning.MaxQueuedEvents:], []observe.Event{
			{Kind: observe.Dropped, Count: 3, Node: -1, Time: start},
			{Kind: observe.Released, Time: start},
			{Kind: observe.Dropped, Count: 1, Node: -1, Time: time.Now()},
		})
	})
}

func TestStuckObserverBlocksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		unblock := make(chan struct{})
		q := dispatch.NewQueue(func(observe.Event) { calls.Add(1); <-unblock })

		for range 2 {
			q.Emit(observe.Event{})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			q.Flush(ctx)
			cancel()
		}
		want.Equal(t, "concurrent calls", calls.Load(), 1)

		close(unblock)
		q.Flush(t.Context())
		want.Equal(t, "calls", calls.Load(), 2)
	})
}

func TestDeliverySurvivesPanicAndGoexit(t *testing.T) {
	var logged strings.Builder
	log.SetOutput(&logged) // the default slog logger writes there
	defer log.SetOutput(os.Stderr)

	synctest.Test(t, func(t *testing.T) {
		calls := 0
		q := dispatch.NewQueue(func(observe.Event) {
			if calls++; calls == 2 {
				runtime.Goexit()
			}
			panic("boom")
		})
		for range 4 {
			q.Emit(observe.Event{})
		}
		q.Flush(t.Context())
		want.Equal(t, "calls", calls, 4)
	})
	want.Equal(t, "panics logged", strings.Count(logged.String(), "the observer panicked"), 1)
}
