package redlatchotel

import (
	"errors"
	"sync"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/redlatch/redlatch/observe"
)

// spans records a span for each call and each lease. Events arrive after the fact, so each span is created when
// it has ended, with explicit timestamps.
type spans struct {
	tracer trace.Tracer

	mu    sync.Mutex
	calls map[leaseKey]trace.SpanContext // the call that returned each live lease
}

func newSpans(tracer trace.Tracer) *spans {
	return &spans{tracer: tracer, calls: map[leaseKey]trace.SpanContext{}}
}

func (s *spans) observe(e observe.Event, g group) {
	switch e.Kind {
	case observe.Acquired, observe.NotAcquired:
		s.recordCall(e, g)
	case observe.Released, observe.Lost:
		s.recordLease(e, g)
	}
}

// recordCall records a call of Lock or TryLock, with a child span for the time that it spent in the queue.
func (s *spans) recordCall(e observe.Event, g group) {
	ctx, span := s.tracer.Start(e.Context, "acquire "+e.Type,
		trace.WithSpanKind(trace.SpanKindClient),
		trace.WithTimestamp(e.Time.Add(-e.Took)),
		trace.WithAttributes(g.attributes(outcomeAttribute(e))...))
	defer span.End(trace.WithTimestamp(e.Time))

	if e.Waited > 0 {
		_, wait := s.tracer.Start(ctx, "wait "+e.Type, trace.WithTimestamp(e.Time.Add(-e.Waited)))
		wait.End(trace.WithTimestamp(e.Time))
	}

	switch {
	case e.Kind == observe.Acquired:
		span.SetAttributes(attribute.Int64("lock.token", e.Token))
		call := span.SpanContext()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.calls[leaseOf(e)] = call
	case e.Reason != observe.Contended: // a busy lock is an ordinary result
		markFailed(span, e, string(e.Reason))
	}
}

// recordLease records a lease. It outlives its call, so it is a sibling of that call's span, with a link to it.
func (s *spans) recordLease(e observe.Event, g group) {
	s.mu.Lock()
	call := s.calls[leaseOf(e)]
	delete(s.calls, leaseOf(e))
	s.mu.Unlock()

	_, span := s.tracer.Start(e.Context, "hold "+e.Type,
		trace.WithTimestamp(e.Time.Add(-e.Took)),
		trace.WithLinks(trace.Link{SpanContext: call}),
		trace.WithAttributes(g.attributes(attribute.Int64("lock.token", e.Token))...))
	defer span.End(trace.WithTimestamp(e.Time))

	switch {
	case e.Kind == observe.Lost:
		span.SetAttributes(lossAttribute(e.Reason))
		markFailed(span, e, "lease lost")
	case e.Err != nil:
		markFailed(span, e, "release not confirmed")
	}
}

func markFailed(span trace.Span, e observe.Event, description string) {
	err := e.Err
	if err != nil && !utf8.ValidString(err.Error()) { // other errors keep their type, which the span records
		err = errors.New(validUTF8(err.Error()))
	}
	span.RecordError(err, trace.WithTimestamp(e.Time))
	span.SetStatus(codes.Error, description)
}
