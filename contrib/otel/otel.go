package otel

import (
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/redlatch/redlatch/observe"
)

const scope = "github.com/redlatch/redlatch/contrib/otel"

// Options says where traces and metrics go. nil and zero fields mean the defaults.
type Options struct {
	TracerProvider trace.TracerProvider // Default: otel.GetTracerProvider(), when New is called
	MeterProvider  metric.MeterProvider // Default: otel.GetMeterProvider(), when New is called

	// LockName returns the attribute lock.name for the name of a lock; "": none. Each value makes series
	// of its own, and names often have a number in them: an order's, say. So it returns "order" for
	// "order/4711". Default: no lock has the attribute.
	LockName func(name string) string
}

// New returns an observer, for redlatch.Options.Observer of one or more providers. It fails if
// the meter provider does.
func New(opts *Options) (func(observe.Event), error) {
	if opts == nil {
		opts = &Options{}
	}
	o := &observer{name: opts.LockName, acquired: map[lease]trace.SpanContext{}}
	traces, meters := opts.TracerProvider, opts.MeterProvider
	if traces == nil {
		traces = otel.GetTracerProvider()
	}
	if meters == nil {
		meters = otel.GetMeterProvider()
	}
	o.tracer = traces.Tracer(scope)
	if err := o.metrics.open(meters.Meter(scope)); err != nil {
		return nil, err
	}
	return o.observe, nil
}

type observer struct {
	name   func(string) string
	tracer trace.Tracer
	metrics

	mu       sync.Mutex
	acquired map[lease]trace.SpanContext // of the calls that returned the leases that are held
}

// A lease is known by its owner and its token: a process may hand a hold on to several, one by one.
type lease struct {
	owner string
	token int64
}

func (o *observer) observe(e observe.Event) {
	attrs := o.lock(e)
	o.metrics.observe(e, attrs)
	o.trace(e, attrs)
}

// lock returns the attributes of the event's lock, if it is about one.
func (o *observer) lock(e observe.Event) []attribute.KeyValue {
	if e.Type == "" {
		return nil
	}
	mode := "exclusive"
	if e.Shared {
		mode = "shared"
	}
	attrs := make([]attribute.KeyValue, 0, 8)
	attrs = append(attrs, attribute.String("lock.type", e.Type), attribute.String("lock.mode", mode))
	if o.name != nil {
		if name := o.name(e.Lock); name != "" {
			attrs = append(attrs, attribute.String("lock.name", name))
		}
	}
	return attrs
}

// outcome says how a call ended.
func outcome(e observe.Event) attribute.KeyValue {
	if e.Kind == observe.Acquired {
		return attribute.String("lock.outcome", "acquired")
	}
	return attribute.String("lock.outcome", string(e.Reason))
}

// node returns the attributes of the event's node.
func node(e observe.Event) []attribute.KeyValue {
	attrs := []attribute.KeyValue{attribute.Int("lock.node.index", e.Node)}
	if e.Addr != "" {
		attrs = append(attrs, attribute.String("server.address", e.Addr))
	}
	return attrs
}
