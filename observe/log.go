package observe

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/failure"
)

const (
	burstSize    = 5                // similar events that are logged before throttling starts
	burstPeriod  = 10 * time.Second // how often a throttled event is logged
	longWaitTime = 10 * time.Second // a call that has waited this long is logged at level Info
)

// Log returns an observer that writes to logger, or to [slog.Default] if logger is nil.
//
// A node going down, a lost lease, a failed release, a renewal that finds its owned lock gone, a subscription that the
// server refuses and dropped events are logged at level Warn. A node recovering, the start of a grace period and a call
// of Lock that waited for 10 s or more are logged at level Info. Everything else is logged at level Debug.
//
// Losing a thousand leases at once does not flood the log. After five similar events, Log writes only
// the latest one every 10 s, with the number that it skipped as the attribute "skipped". Events with
// different reasons are not similar.
//
// Each record has its event's time. A throttled record repeats that as the attribute "at", because slog's
// default handler prints the time of writing instead.
func Log(logger *slog.Logger) func(Event) {
	l := &eventLogger{target: logger, bursts: map[string]*burst{}}
	return l.observe
}

type eventLogger struct {
	target *slog.Logger // nil for the default logger at the time of each event

	mu     sync.Mutex
	bursts map[string]*burst // by Event.burstKey
}

// A burst is a run of similar events.
type burst struct {
	logged  int
	latest  *Event // the latest event that has not been logged
	skipped int    // events before latest that will never be logged
}

func (l *eventLogger) logger() *slog.Logger { return cmp.Or(l.target, slog.Default()) }

func (l *eventLogger) observe(e Event) {
	if e.Time.IsZero() { // the application has made this event itself
		e.Time = time.Now()
	}
	if l.logger().Enabled(e.context(), e.level()) && !l.throttle(e) {
		l.write(e)
	}
}

// throttle reports whether e is part of a burst and must not be logged now.
func (l *eventLogger) throttle(e Event) bool {
	key := e.burstKey()
	if key == "" {
		return false
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.bursts[key]
	if b == nil {
		b = &burst{}
		l.bursts[key] = b
		time.AfterFunc(burstPeriod, func() { l.endPeriod(key, b) })
	}
	if b.logged < burstSize {
		b.logged++
		return false
	}
	if b.latest != nil {
		b.skipped++
	}
	b.latest = &e
	return true
}

// endPeriod logs the latest throttled event of a burst. If there is none, the burst is over.
func (l *eventLogger) endPeriod(key string, b *burst) {
	defer func() {
		if p := recover(); p != nil { // this is a timer's goroutine, where the application could not recover
			failure.LogPanic("redlatch: the observer's logger panicked", p)
		}
	}()

	l.mu.Lock()
	latest, skipped := b.latest, b.skipped
	b.latest, b.skipped = nil, 0
	if latest == nil {
		delete(l.bursts, key)
	} else {
		time.AfterFunc(burstPeriod, func() { l.endPeriod(key, b) })
	}
	l.mu.Unlock()

	if latest == nil {
		return
	}
	attrs := []slog.Attr{slog.Time("at", latest.Time)}
	if skipped != 0 {
		attrs = append(attrs, slog.Int("skipped", skipped))
	}
	l.write(*latest, attrs...)
}

// burstKey returns the same string for similar events, or "" for events that are never throttled. Harmless
// events must not share a key with serious ones, which they would push out of the log.
func (e *Event) burstKey() string {
	switch {
	case e.Kind == NodeDown, e.Kind == NodeUp: // these share a key, so that the last record has the node's state
		return fmt.Sprintln("node", e.Node, e.Addr)
	case e.Kind == GracePeriod, e.Kind == Unsubscribed:
		return fmt.Sprintln(e.Kind, e.level(), e.Node, e.Addr)
	case e.Kind == Lost, e.Kind == Dropped, e.isFailedRelease(), e.isOwnedFailure():
		return fmt.Sprintln(e.Kind, e.Operation, e.Reason)
	case e.Waited >= longWaitTime:
		return fmt.Sprintln("wait", e.Reason, e.Type, e.Lock)
	default:
		return ""
	}
}

func (e *Event) isFailedRelease() bool { return e.Kind == Released && e.Err != nil }

// isOwnedFailure reports whether an owned lock was not released, or was gone when it was to be renewed.
func (e *Event) isOwnedFailure() bool {
	isGone := e.Reason == Missing || e.Reason == Revoked
	return e.Operation == Release && e.Err != nil || e.Operation == Renew && isGone
}

func (e *Event) level() slog.Level {
	subscriptionRefused := e.Kind == Unsubscribed && failure.Reply(e.Err) != ""
	switch {
	case e.Kind == NodeDown, e.Kind == Lost, e.Kind == Dropped,
		e.isFailedRelease(), e.isOwnedFailure(), subscriptionRefused:
		return slog.LevelWarn
	case e.Kind == NodeUp, e.Kind == GracePeriod, e.Waited >= longWaitTime:
		return slog.LevelInfo
	default:
		return slog.LevelDebug
	}
}

func (e *Event) context() context.Context {
	if e.Context == nil {
		return context.Background()
	}
	return e.Context
}

// messages covers the kinds whose name is not a good log message by itself.
var messages = map[Kind]string{
	Waiting:         "waiting for lock",
	Moved:           "queue position changed",
	Notified:        "waiter notified",
	Acquired:        "lock acquired",
	NotAcquired:     "lock not acquired",
	Extended:        "lease extended",
	ExtensionFailed: "extension failed on a node",
	Repaired:        "lock restored on a node",
	Released:        "lease released",
	Lost:            "lease lost",
	Abandoned:       "release abandoned on a node",
	GracePeriod:     "grace period started",
	Dropped:         "events dropped",
}

func (e *Event) message() string {
	switch {
	case e.isFailedRelease():
		return "release not confirmed"
	case e.Kind == OwnedCall && e.Err != nil:
		return "owned " + string(e.Operation) + " failed"
	case e.Kind == OwnedCall:
		return "owned " + string(e.Operation) + " succeeded"
	default:
		return cmp.Or(messages[e.Kind], string(e.Kind))
	}
}

func (l *eventLogger) write(e Event, extra ...slog.Attr) {
	handler := l.logger().Handler()
	if !handler.Enabled(e.context(), e.level()) { // the level may have changed while e was throttled
		return
	}

	var attrs []slog.Attr
	addIf := func(isSet bool, attr slog.Attr) {
		if isSet {
			attrs = append(attrs, attr)
		}
	}
	addIf(e.Type != "", slog.String("lock", e.Lock))
	addIf(e.Type != "", slog.String("type", e.Type))
	addIf(e.Shared, slog.Bool("shared", true))
	addIf(e.Owner != "", slog.String("owner", e.Owner))
	addIf(e.ID != "", slog.String("id", e.ID))
	addIf(e.Token != 0, slog.Int64("token", e.Token))
	addIf(e.Node >= 0, slog.Int("node", e.Node))
	addIf(e.Addr != "", slog.String("addr", e.Addr))
	addIf(e.Reason != "", slog.String("reason", string(e.Reason)))
	addIf(e.Err != nil, slog.Any("err", e.Err))
	addIf(e.Took != 0, slog.Duration("took", e.Took))
	addIf(e.Waited != 0, slog.Duration("waited", e.Waited))
	addIf(e.Validity != 0, slog.Duration("validity", e.Validity))
	addIf(e.Length != 0, slog.Duration("length", e.Length))
	addIf(e.Position != 0, slog.Int("position", e.Position))
	addIf(e.Count != 0, slog.Int("count", e.Count))

	var source [1]uintptr
	runtime.Callers(1, source[:])
	record := slog.NewRecord(e.Time, e.level(), "redlatch: "+e.message(), source[0])
	record.AddAttrs(append(attrs, extra...)...)
	_ = handler.Handle(e.context(), record) // slog.Logger ignores this error too
}
