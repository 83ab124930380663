package virtual_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/observe"
)

// An eventLog records what an observer receives.
type eventLog struct {
	w      *world
	events fake.Events
}

func (w *world) newObservedProcess(opts redlatch.Options) (*process, *eventLog) {
	log := &eventLog{w: w}
	opts.Observer = observe.Combine(opts.Observer, log.events.Observe)
	return w.newProcessWith(opts), log
}

// of returns the events of the given kinds, once those that have been emitted so far are delivered.
func (l *eventLog) of(kinds ...observe.Kind) []observe.Event {
	time.Sleep(fewRoundTrips)
	return l.events.Of(kinds...)
}

// only returns the one event that there must be of the given kinds.
func (l *eventLog) only(kinds ...observe.Kind) observe.Event {
	l.w.Helper()
	events := l.of(kinds...)
	if len(events) != 1 {
		l.w.Fatalf("got the events %+v, want one of the kinds %q", events, kinds)
	}
	return events[0]
}

// story lists the events of calls and leases.
func (l *eventLog) story() string {
	var kinds []string
	for _, e := range l.of(observe.Waiting, observe.Moved, observe.Notified, observe.Acquired, observe.NotAcquired,
		observe.Extended, observe.Released, observe.Lost) {
		kinds = append(kinds, string(e.Kind))
	}
	return strings.Join(kinds, ", ")
}

func TestObserverFollowsACallAndItsLease(t *testing.T) {
	runKinds(t, allKinds, func(w *world, k kind) {
		lease := w.lock(k.rival(w.newProcess()))
		ahead := w.wait(k.rival(w.newProcess()))
		p, events := w.newObservedProcess(redlatch.Options{})
		start := time.Now()
		next := w.wait(k.lock(p))

		time.Sleep(time.Second)
		ahead.cancel()
		time.Sleep(time.Second)
		w.release(lease)
		lease = next.granted(fewRoundTrips)
		time.Sleep(cadence)
		w.release(lease)
		wantEqual(w, "the events", events.story(), "waiting, moved, moved, notified, acquired, extended, released")

		moves := events.of(observe.Moved)
		wantEqual(w, "the positions", fmt.Sprint(moves[0].Position, moves[1].Position), "2 1")

		e := events.only(observe.Acquired)
		wantEqual(w, "the lock",
			fmt.Sprint(e.Lock, e.Shared, e.Token, e.Node), fmt.Sprint("m", k.name == reader.name, lease.Token(), -1))
		wantEqual(w, "a value of the caller's context", e.Context.Value(callerKey{}), any(true))
		wantEqual(w, "Took", e.Took, next.returnedAt.Sub(start))
		wantBetween(w, "Waited", e.Waited, e.Took-fewRoundTrips, e.Took)
		wantBetween(w, "Validity", e.Validity, validity-fewRoundTrips, validity)

		wantBetween(w, "Validity before the extension", events.only(observe.Extended).Validity,
			validity-cadence-fewRoundTrips, validity-cadence)
		released := events.only(observe.Released)
		wantBetween(w, "the time held", released.Took, cadence, cadence+2*fewRoundTrips)
		wantEqual(w, "the ID", released.ID, e.ID)
	}, 1)
}

func TestObserverSeesAnOutageOnce(t *testing.T) {
	for name, failure := range map[string]fault{
		"refused": failWith(errRefused), "silent": dropRequest, "full": replyWith(outOfMemory),
	} {
		runNamed(t, name, 3, func(w *world) {
			p, events := w.newObservedProcess(redlatch.Options{})
			lease := w.lock(p.mutex())
			start := time.Now()
			recoverNode := p.conns[1].inject(anyScript, always, failure)

			time.Sleep(time.Minute - time.Second)
			down := events.only(observe.NodeDown, observe.NodeUp)
			wantEqual(w, "the node", fmt.Sprint(down.Node, " ", down.Addr), "1 redis-1")
			wantBetween(w, "the time to notice",
				down.Time.Sub(start), cadence-2*fewRoundTrips, cadence+timeout+time.Second)
			wantBetween(w, "failed extensions", len(events.of(observe.ExtensionFailed)), 3, 5)

			recoverNode()
			time.Sleep(cadence + time.Second)
			wantBetween(w, "the outage's length", events.only(observe.NodeUp).Took, 40*time.Second, time.Minute)
			wantEqual(w, "the repaired node", events.only(observe.Repaired).Node, 1)
			w.release(lease)
		})
	}
}

func TestCombinedObserversEachGetEveryEvent(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.DiscardHandler)) // for the report of the panic

	run(t, 1, func(w *world) {
		first := &eventLog{w: w}
		panics := func(observe.Event) { panic("a bug in an observer") }
		p, last := w.newObservedProcess(redlatch.Options{Observer: observe.Combine(first.events.Observe, nil, panics)})
		w.wantFree(p.mutex())
		wantEqual(w, "the first observer's events", first.story(), "acquired, released")
		wantEqual(w, "the last observer's events", last.story(), "acquired, released")
	})
}

func TestObserverLearnsOfARevocationAndOfCallsAfterClose(t *testing.T) {
	run(t, 1, func(w *world) {
		p, events := w.newObservedProcess(redlatch.Options{})
		lease := w.lock(p.mutex())
		w.revoke(p.mutex())
		w.awaitEnd(lease)
		w.wantError(lease.Release(w.ctx), redlatch.ErrLost, redlatch.ErrRevoked)
		wantEqual(w, "the reason for the loss", events.only(observe.Lost, observe.Released).Reason, observe.Revoked)

		w.mustSucceed(p.Close())
		w.wantError(w.tryLockError(p.mutex()), redlatch.ErrClosed)
		wantEqual(w, "the reason for the refusal", events.only(observe.NotAcquired).Reason, observe.Closed)
	})
}
