package redlatchotel

import (
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/observe"
)

const scopeName = "github.com/redlatch/redlatch/contrib/redlatchotel"

// Options configures an observer. A nil *Options and the zero value of each field select the defaults.
type Options struct {
	// TracerProvider and MeterProvider default to the global providers.
	TracerProvider trace.TracerProvider
	MeterProvider  metric.MeterProvider

	// LockName maps a lock's name to the attribute lock.name, or to "" to omit it. Each value creates its own
	// time series, so it should drop identifiers, and return "order" for "order/4711". The alerts and the
	// dashboard treat locks with the same value as one group. The default is to omit the attribute.
	LockName func(name string) string
}

// New returns an observer for the Observer field of redlatch.Options. Several providers may share it. The error
// is the meter provider's.
func New(opts *Options) (func(observe.Event), error) {
	o := Options{}
	if opts != nil {
		o = *opts
	}
	if o.TracerProvider == nil {
		o.TracerProvider = otel.GetTracerProvider()
	}
	if o.MeterProvider == nil {
		o.MeterProvider = otel.GetMeterProvider()
	}

	metrics, err := newMetrics(o.MeterProvider.Meter(scopeName))
	if err != nil {
		return nil, err
	}
	spans := newSpans(o.TracerProvider.Tracer(scopeName))

	return func(e observe.Event) {
		g := o.groupOf(e)
		metrics.observe(e, g)
		spans.observe(e, g)
	}, nil
}

// A group is the locks that have the same attributes, and so share their time series.
type group struct {
	lockType, name   string
	shared, election bool
}

// groupOf returns the group of e's lock, or the zero group if e is not about a lock.
func (o *Options) groupOf(e observe.Event) group {
	g := group{lockType: e.Type, shared: e.Shared, election: election.IsEvent(e)}
	if e.Type != "" && o.LockName != nil {
		g.name = o.LockName(e.Lock)
	}
	return g
}

// attributes returns the group's attributes, followed by extra.
func (g group) attributes(extra ...attribute.KeyValue) []attribute.KeyValue {
	mode := "exclusive"
	if g.shared {
		mode = "shared"
	}

	attrs := []attribute.KeyValue{attribute.String("lock.type", g.lockType), attribute.String("lock.mode", mode)}
	if g.name != "" {
		attrs = append(attrs, attribute.String("lock.name", g.name))
	}
	if g.election {
		attrs = append(attrs, attribute.Bool("lock.election", true))
	}
	return append(attrs, extra...)
}

// A leaseKey identifies a lease. Goroutines that pass a lock to each other share an ID, but not a token.
type leaseKey struct {
	id    string
	token int64
}

func leaseOf(e observe.Event) leaseKey { return leaseKey{e.ID, e.Token} }

// outcomeAttribute says how a call of Lock or TryLock ended.
func outcomeAttribute(e observe.Event) attribute.KeyValue {
	if e.Kind == observe.Acquired {
		return attribute.String("lock.outcome", "acquired")
	}
	return attribute.String("lock.outcome", string(e.Reason))
}

func lossAttribute(reason observe.Reason) attribute.KeyValue {
	return attribute.String("lock.loss.reason", string(reason))
}
