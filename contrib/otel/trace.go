package otel

import (
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/redlatch/redlatch/observe"
)

// trace makes a span for a call when it has returned, with its wait as a child, and one for a lease when
// it has ended. A lease is no child of its call, which is over before the work begins: it is a span beside
// it, under the caller's, and has a link to it.
func (o *observer) trace(e observe.Event, lock []attribute.KeyValue) {
	switch e.Kind {
	case observe.Acquired, observe.Refused:
		o.traceCall(e, append(lock, outcome(e)))
	case observe.Released, observe.Lost:
		o.traceHold(e, lock)
	}
}

func (o *observer) traceCall(e observe.Event, attrs []attribute.KeyValue) {
	ctx, span := o.tracer.Start(e.Context, "acquire "+e.Type, trace.WithSpanKind(trace.SpanKindClient),
		trace.WithTimestamp(e.Time.Add(-e.Took)), trace.WithAttributes(attrs...))
	defer span.End(trace.WithTimestamp(e.Time))
	if e.Waited > 0 {
		_, wait := o.tracer.Start(ctx, "wait "+e.Type, trace.WithTimestamp(e.Time.Add(-e.Waited)))
		wait.End(trace.WithTimestamp(e.Time))
	}
	if e.Kind == observe.Acquired {
		span.SetAttributes(attribute.Int64("lock.token", e.Token))
		o.mu.Lock()
		defer o.mu.Unlock()
		o.acquired[lease{e.Owner, e.Token}] = span.SpanContext()
		return
	}
	if e.Reason != observe.Others { // which is an answer
		fail(span, e, e.Time)
	}
}

func (o *observer) traceHold(e observe.Event, attrs []attribute.KeyValue) {
	key := lease{e.Owner, e.Token}
	o.mu.Lock()
	call := o.acquired[key]
	delete(o.acquired, key)
	o.mu.Unlock()
	_, span := o.tracer.Start(e.Context, "hold "+e.Type, trace.WithTimestamp(e.Time.Add(-e.Took)), trace.WithLinks(trace.Link{SpanContext: call}),
		trace.WithAttributes(append(attrs, attribute.Int64("lock.token", e.Token))...))
	if e.Kind == observe.Lost {
		span.SetAttributes(attribute.String("lock.loss.reason", string(e.Reason)))
		fail(span, e, e.Time)
	}
	span.End(trace.WithTimestamp(e.Time))
}

// fail marks a span as failed.
func fail(span trace.Span, e observe.Event, at time.Time) {
	span.RecordError(e.Err, trace.WithTimestamp(at))
	span.SetStatus(codes.Error, string(e.Reason))
}
