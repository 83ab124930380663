package observe_test

import (
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/internal/dispatch"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/observe"
)

func TestCombineCallsAllObserversInOrderDespiteAPanic(t *testing.T) {
	var called []string
	defer func() {
		want.Equal(t, "panic", recover(), "boom")
		want.Equal(t, "observers", called, []string{"first", "last"})
	}()
	observe.Combine(
		func(observe.Event) { called = append(called, "first") },
		nil,
		func(observe.Event) { panic("boom") },
		func(observe.Event) { called = append(called, "last") },
	)(observe.Event{})
}

// A logBuffer collects log records as lines of text.
type logBuffer struct {
	mu    sync.Mutex
	lines []string // without their time
	times []string
}

func (b *logBuffer) Write(record []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	stamp, withoutTime, _ := strings.Cut(strings.TrimSpace(string(record)), " ")
	b.times = append(b.times, stamp)
	b.lines = append(b.lines, withoutTime)
	return len(record), nil
}

// take returns the lines that were logged since the last call.
func (b *logBuffer) take() (lines []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	lines, b.lines = b.lines, nil
	return lines
}

func newLog(level slog.Level) (func(observe.Event), *logBuffer) {
	buffer := new(logBuffer)
	return observe.Log(slog.New(slog.NewTextHandler(buffer, &slog.HandlerOptions{Level: level}))), buffer
}

func ownedCall(operation observe.Operation, reason observe.Reason) observe.Event {
	return observe.Event{Kind: observe.OwnedCall, Operation: operation, Reason: reason, Err: io.EOF}
}

func TestLogLevelsAndMessages(t *testing.T) {
	denied := errors.New("NOPERM denied")
	for _, tt := range []struct {
		event          observe.Event
		level, message string
	}{
		{observe.Event{Kind: observe.NodeDown}, "WARN", "node down"},
		{observe.Event{Kind: observe.Lost}, "WARN", "lease lost"},
		{observe.Event{Kind: observe.Dropped}, "WARN", "events dropped"},
		{observe.Event{Kind: observe.Released, Err: io.EOF}, "WARN", "release not confirmed"},
		{ownedCall(observe.Renew, observe.Missing), "WARN", "owned renew failed"},
		{ownedCall(observe.Renew, observe.Revoked), "WARN", "owned renew failed"},
		{ownedCall(observe.Release, observe.Outage), "WARN", "owned release failed"},
		{ownedCall(observe.Acquire, observe.Contended), "DEBUG", "owned acquire failed"},
		{observe.Event{Kind: observe.OwnedCall, Operation: observe.Release}, "DEBUG", "owned release succeeded"},
		{observe.Event{Kind: observe.Unsubscribed, Err: denied}, "WARN", "unsubscribed"},
		{observe.Event{Kind: observe.NodeUp}, "INFO", "node up"},
		{observe.Event{Kind: observe.GracePeriod}, "INFO", "grace period started"},
		{observe.Event{Kind: observe.Acquired, Waited: 10 * time.Second}, "INFO", "lock acquired"},
		{observe.Event{Kind: observe.Acquired, Waited: 9 * time.Second}, "DEBUG", "lock acquired"},
		{observe.Event{Kind: observe.Released}, "DEBUG", "lease released"},
		{observe.Event{Kind: observe.Unsubscribed, Err: io.EOF}, "DEBUG", "unsubscribed"},
	} {
		log, buffer := newLog(slog.LevelDebug)
		log(tt.event)
		prefix := fmt.Sprintf(`level=%s msg="redlatch: %s"`, tt.level, tt.message)
		if lines := buffer.take(); len(lines) != 1 || !strings.HasPrefix(lines[0], prefix) {
			t.Errorf("logged %q, want one line that starts with %s", lines, prefix)
		}
	}
}

func TestLogWritesOnlyTheFieldsThatAreSet(t *testing.T) {
	log, buffer := newLog(slog.LevelDebug)
	log(observe.Event{Kind: "new", Node: -1})
	log(observe.Event{
		Kind: "new", Lock: "m", Type: "rw", Shared: true, ID: "x", Token: 7, Addr: "host", Reason: observe.Outage,
		Err: io.EOF, Took: 1, Waited: 2, Validity: 3, Length: 6, Position: 4, Count: 5,
	})
	want.Equal(t, "log", buffer.take(), []string{
		`level=DEBUG msg="redlatch: new"`,
		`level=DEBUG msg="redlatch: new" lock=m type=rw shared=true id=x token=7 node=0 addr=host reason=outage ` +
			`err=EOF took=1ns waited=2ns validity=3ns length=6ns position=4 count=5`,
	})
}

func TestLogThrottlesSimilarEvents(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		log, buffer := newLog(slog.LevelWarn)
		lostAt := time.Now().UTC()
		const summary = `level=WARN msg="redlatch: lease lost" token=%d at=2000-01-01T00:00:00.000Z skipped=%d`
		loseLeases := func(count int64) {
			for token := range count {
				log(observe.Event{Kind: observe.Lost, Time: lostAt, Token: token + 1, Node: -1})
			}
		}

		loseLeases(100)
		want.Equal(t, "lines at the start of a burst", len(buffer.take()), 5)
		for node := range 10 {
			log(observe.Event{Kind: observe.NodeDown, Node: node})
		}
		want.Equal(t, "lines for unrelated events", len(buffer.take()), 10)

		synctest.Sleep(10 * time.Second)
		want.Equal(t, "summary", buffer.take(), []string{fmt.Sprintf(summary, 100, 94)})
		loseLeases(2)
		synctest.Sleep(20 * time.Second)
		want.Equal(t, "summary", buffer.take(), []string{fmt.Sprintf(summary, 2, 1)})

		loseLeases(100)
		want.Equal(t, "lines at the start of the next burst", len(buffer.take()), 5)
	})
}

func TestBurstDoesNotHideADifferentEvent(t *testing.T) {
	type event = observe.Event
	failedRelease := ownedCall(observe.Release, observe.Outage)

	for name, tt := range map[string]struct{ frequent, rare event }{
		"releases that find nothing": {ownedCall(observe.Release, observe.Missing), failedRelease},
		"invalid releases":           {ownedCall(observe.Release, observe.Invalid), failedRelease},
		"revoked owners": {
			ownedCall(observe.Renew, observe.Revoked), ownedCall(observe.Renew, observe.Missing),
		},
		"revoked leases": {
			event{Kind: observe.Lost, Reason: observe.Revoked}, event{Kind: observe.Lost, Reason: observe.Missing},
		},
		"unneeded subscriptions": {
			event{Kind: observe.Unsubscribed}, event{Kind: observe.Unsubscribed, Err: errors.New("NOPERM denied")},
		},
		"successful waits": {
			event{Kind: observe.Acquired, Waited: time.Minute},
			event{Kind: observe.NotAcquired, Waited: time.Minute, Reason: observe.Outage},
		},
		"a node's failures":            {event{Kind: observe.NodeDown}, event{Kind: observe.GracePeriod}},
		"a node's grace periods":       {event{Kind: observe.GracePeriod}, event{Kind: observe.NodeDown}},
		"another node's grace periods": {event{Kind: observe.GracePeriod, Node: 1}, event{Kind: observe.GracePeriod}},
	} {
		t.Run(name, func(t *testing.T) {
			fake.Run(t, func(t *testing.T) {
				log, buffer := newLog(slog.LevelDebug)
				for range 6 {
					log(tt.frequent)
				}
				want.Equal(t, "lines for the burst", len(buffer.take()), 5)

				log(tt.rare)
				want.Equal(t, "lines for the other event", len(buffer.take()), 1)
			})
		})
	}
}

func TestThrottledRecordHasTheTimeOfItsEvent(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		log, buffer := newLog(slog.LevelWarn)
		for range 6 { // the last is throttled
			log(observe.Event{Kind: observe.Lost, Time: time.Now().UTC()})
			synctest.Sleep(time.Second)
		}
		want.Equal(t, "lines before the period has ended", len(buffer.take()), 5)

		synctest.Sleep(time.Minute)
		want.Equal(t, "times of the later lines", buffer.times[5:], []string{"time=2000-01-01T00:00:05.000Z"})
	})
}

type panickingWriter struct{ calls *atomic.Int64 }

func (w panickingWriter) Write([]byte) (int, error) {
	w.calls.Add(1)
	panic("boom")
}

func TestPanicOfTheDefaultLoggerDoesNotEndTheProcess(t *testing.T) {
	var calls atomic.Int64
	defer log.SetOutput(log.Writer())
	log.SetOutput(panickingWriter{&calls}) // the default slog logger writes there

	fake.Run(t, func(t *testing.T) {
		events := dispatch.NewQueue(observe.Log(nil))
		for range 6 { // the last is throttled, and written by a timer
			events.Emit(observe.Event{Kind: observe.Lost})
		}
		synctest.Sleep(time.Minute)
		want.Equal(t, "writes, including two reports of a panic", calls.Load(), 8)
	})
}
