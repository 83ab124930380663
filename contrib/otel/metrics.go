package otel

import (
	"context"
	"errors"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/redlatch/redlatch/observe"
)

type metrics struct {
	acquire, wait, hold, validity metric.Float64Histogram
	waiting, held, nodes          metric.Int64UpDownCounter
	lost, failures, missed        metric.Int64Counter

	known sync.Map // locks of which a lease was held, by their attributes
}

// open makes the instruments. The names follow db.client.* in the semantic conventions of
// OpenTelemetry, which has no names for locks.
func (m *metrics) open(meter metric.Meter) error {
	var errs []error
	histogram := func(name, description string, bounds ...float64) metric.Float64Histogram {
		h, err := meter.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(description), metric.WithExplicitBucketBoundaries(bounds...))
		errs = append(errs, err)
		return h
	}
	gauge := func(name, unit, description string) metric.Int64UpDownCounter {
		g, err := meter.Int64UpDownCounter(name, metric.WithUnit(unit), metric.WithDescription(description))
		errs = append(errs, err)
		return g
	}
	counter := func(name, unit, description string) metric.Int64Counter {
		c, err := meter.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(description))
		errs = append(errs, err)
		return c
	}
	short := []float64{.0002, .0005, .001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10, 30, 60}
	long := []float64{.001, .01, .1, 1, 5, 10, 30, 60, 300, 600, 1800, 3600, 4 * 3600, 24 * 3600}
	m.acquire = histogram("lock.client.acquire.duration", "Duration of calls that take a lock, with the wait", short...)
	m.wait = histogram("lock.client.wait.duration", "For how long calls waited that others stood in the way of", short...)
	m.hold = histogram("lock.client.hold.duration", "For how long leases were held", long...)
	m.validity = histogram("lock.client.extension.validity", "Validity that leases had left when they were extended", .1, .2, .5, 1, 2, 5, 10, 15, 20, 25, 30, 60, 120, 300)
	m.waiting = gauge("lock.client.waiting", "{call}", "Calls that wait for a lock")
	m.held = gauge("lock.client.held", "{lease}", "Leases that are held")
	m.nodes = gauge("lock.client.nodes.lost", "{node}", "Nodes whose last answer was none")
	m.lost = counter("lock.client.lost", "{lease}", "Leases that were lost")
	m.failures = counter("lock.client.node.failures", "{failure}", "Times that a node was lost, or did not extend a lease")
	m.missed = counter("lock.client.events.missed", "{event}", "Events that came too fast to be counted")
	return errors.Join(errs...)
}

func (m *metrics) observe(e observe.Event, lock []attribute.KeyValue) {
	ctx := e.Context // for exemplars
	if ctx == nil {
		ctx = context.Background()
	}
	of := func(more ...attribute.KeyValue) metric.MeasurementOption {
		return metric.WithAttributeSet(attribute.NewSet(append(lock[:len(lock):len(lock)], more...)...))
	}
	switch e.Kind {
	case observe.Waits:
		m.waiting.Add(ctx, 1, of())
	case observe.Acquired, observe.Refused:
		how := of(outcome(e))
		m.acquire.Record(ctx, e.Took.Seconds(), how)
		if e.Waited > 0 {
			m.waiting.Add(ctx, -1, of())
			m.wait.Record(ctx, e.Waited.Seconds(), how)
		}
		if e.Kind == observe.Acquired {
			m.held.Add(ctx, 1, of())
			m.begin(ctx, attribute.NewSet(lock...), of)
		}
	case observe.Released, observe.Lost:
		m.held.Add(ctx, -1, of())
		m.hold.Record(ctx, e.Took.Seconds(), of())
		if e.Kind == observe.Lost {
			m.lost.Add(ctx, 1, of(attribute.String("lock.loss.reason", string(e.Reason))))
		}
	case observe.Extended:
		m.validity.Record(ctx, e.Left.Seconds(), of())
	case observe.NodeFound:
		m.nodes.Add(ctx, -1, metric.WithAttributes(node(e)...))
	case observe.NodeLost, observe.NotExtended:
		if e.Kind == observe.NodeLost {
			m.nodes.Add(ctx, 1, metric.WithAttributes(node(e)...))
		}
		m.failures.Add(ctx, 1, metric.WithAttributes(append(node(e), attribute.String("lock.node.failure", string(e.Kind)))...))
	case observe.Missed:
		m.missed.Add(ctx, int64(e.Count))
	}
}

// begin counts no losses of a lock whose first lease this is. If a counter comes into being with the
// first loss, Prometheus sees it stand at 1 and not rise to it, and leaves that loss out.
func (m *metrics) begin(ctx context.Context, lock attribute.Set, of func(...attribute.KeyValue) metric.MeasurementOption) {
	if _, known := m.known.LoadOrStore(lock.Equivalent(), true); known {
		return
	}
	for _, reason := range []observe.Reason{observe.Deadline, observe.Clock, observe.Majority, observe.Revoked, observe.Overdue} {
		m.lost.Add(ctx, 0, of(attribute.String("lock.loss.reason", string(reason))))
	}
}
