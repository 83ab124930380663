package cluster

import (
	"context"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/observe"
)

func observed(t *testing.T, f func(observe.Event)) *Set {
	t.Helper()
	return New([]core.Scripter{&none{}}, Options{Observer: f}, nobody{})
}

// An observer that is stuck while too much happens is told the end of all that it was told the begin
// of, and how much else there was.
func TestObserverThatIsTooSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		goes, held, missed, begins := make(chan struct{}), 0, 0, 0
		s := observed(t, func(e observe.Event) {
			<-goes
			switch e.Kind {
			case observe.Acquired:
				held++
				begins++
			case observe.Released:
				held--
			case observe.Missed:
				missed += e.Count
			}
		})
		s.Observer.Tell(observe.Event{Kind: observe.Called}, false) // so that the last event that is kept is a begin
		for range 3 * maxEvents {
			if s.Observer.Tell(observe.Event{Kind: observe.Acquired}, false) {
				s.Observer.Tell(observe.Event{Kind: observe.Released}, true)
			}
		}
		time.Sleep(time.Second)
		close(goes)
		time.Sleep(time.Second)
		s.Observer.Tell(observe.Event{Kind: observe.Called}, false)
		time.Sleep(time.Second)
		synctest.Wait()
		if held != 0 || begins < maxEvents/2 || begins+missed != 3*maxEvents {
			t.Errorf("%d leases are held, %d were told and %d missed; want none, and all of %d", held, begins, missed, 3*maxEvents)
		}
	})
}

// A panic costs its event and is logged once; a function that ends its goroutine costs its event.
func TestObserverThatFails(t *testing.T) {
	var out strings.Builder
	before := slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(&out, nil)))
	defer slog.SetDefault(before)
	synctest.Test(t, func(t *testing.T) {
		told := 0
		s := observed(t, func(e observe.Event) {
			switch e.Count {
			case 1, 2:
				panic("a bug")
			case 3:
				runtime.Goexit()
			}
			told++
		})
		for i := range 6 {
			s.Observer.Tell(observe.Event{Kind: observe.Called, Count: i}, false)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		s.Observer.await(ctx)
		if told != 3 || ctx.Err() != nil {
			t.Errorf("%d of 6 events came through, want the 3 that did not fail", told)
		}
	})
	if got := out.String(); strings.Count(got, "the observer panicked") != 1 || !strings.Contains(got, "a bug") {
		t.Errorf("the log has\n%s\nwant the panic, once", got)
	}
}
