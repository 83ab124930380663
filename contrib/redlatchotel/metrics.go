package redlatchotel

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/redlatch/redlatch/observe"
)

// metrics has the instruments. OpenTelemetry has no semantic conventions for locks, so their names are modeled on
// db.client.*.
type metrics struct {
	activity *activity

	acquireDuration, holdDuration, ownedDuration, headroom metric.Float64Histogram
	oldestLease, longestStall                              metric.Float64ObservableGauge
	waiting, held, nodesDown                               metric.Int64UpDownCounter

	lost, releaseFailures, extensionFailures, gracePeriods, dropped metric.Int64Counter
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	b := builder{meter: meter}
	m := &metrics{
		activity: newActivity(),

		acquireDuration: b.histogram("lock.client.acquire.duration", "s",
			"Duration of calls of Lock and TryLock", durationBuckets(100*time.Microsecond, 2*time.Minute)),
		holdDuration: b.histogram("lock.client.hold.duration", "s",
			"Time for which leases were held", durationBuckets(time.Millisecond, 2*time.Hour)),
		ownedDuration: b.histogram("lock.client.owned.duration", "s",
			"Duration of calls that acquire, renew or release owned locks",
			durationBuckets(100*time.Microsecond, 2*time.Minute)),
		headroom: b.histogram("lock.client.extension.headroom", "1",
			"Share of a lease's validity that was left when it was extended", fractionBuckets()),

		oldestLease: b.gauge("lock.client.oldest_lease", "s",
			"Age of the oldest lease, not counting those with a fixed TTL"),
		longestStall: b.gauge("lock.client.longest_stall", "s",
			"Longest time for which calls have waited for one lock without any of them getting it"),

		waiting:   b.upDownCounter("lock.client.waiting", "{call}", "Calls that are waiting for a lock"),
		held:      b.upDownCounter("lock.client.held", "{lease}", "Leases that are held"),
		nodesDown: b.upDownCounter("lock.client.nodes.down", "{node}", "Nodes whose latest call failed"),

		lost: b.counter("lock.client.lost", "{lease}", "Leases that were lost"),
		releaseFailures: b.counter("lock.client.release.failures", "{lease}",
			"Releases that no quorum confirmed at the first try"),
		extensionFailures: b.counter("lock.client.extension.failures", "{failure}",
			"Extensions that failed on a node"),
		gracePeriods: b.counter("lock.client.grace_periods", "{period}",
			"Grace periods that began after a restart or a failover"),
		dropped: b.counter("lock.client.events.dropped", "{event}", "Events that the observer was too slow for"),
	}

	_, err := meter.RegisterCallback(m.observeGauges, m.oldestLease, m.longestStall)
	return m, errors.Join(b.err, err)
}

func (m *metrics) observe(e observe.Event, g group) {
	ctx := e.Context // for exemplars
	if ctx == nil {
		ctx = context.Background()
	}

	switch e.Kind {
	case observe.Waiting:
		m.activity.startWait(e, g)
		m.waiting.Add(ctx, 1, g.option())
	case observe.Acquired:
		m.recordCall(ctx, e, g)
		m.recordLeaseStart(ctx, e, g)
	case observe.NotAcquired:
		m.recordCall(ctx, e, g)
	case observe.Extended:
		if share, ok := m.activity.headroom(e); ok {
			m.headroom.Record(ctx, share, g.option())
		}
	case observe.Released, observe.Lost:
		m.recordLeaseEnd(ctx, e, g)
	case observe.OwnedCall:
		m.ownedDuration.Record(ctx, e.Took.Seconds(), g.option(operationAttribute(e), outcomeAttribute(e)))
	case observe.ExtensionFailed:
		m.extensionFailures.Add(ctx, 1, nodeOption(e.Node, e.Addr))
	case observe.NodeDown:
		m.activity.startOutage(e)
		m.nodesDown.Add(ctx, 1, nodeOption(e.Node, e.Addr))
	case observe.NodeUp:
		m.nodesDown.Add(ctx, -1, nodeOption(e.Node, m.activity.endOutage(e)))
	case observe.GracePeriod:
		m.gracePeriods.Add(ctx, 1, nodeOption(e.Node, e.Addr))
	case observe.Dropped:
		m.dropped.Add(ctx, int64(e.Count))
	}
}

func (m *metrics) recordCall(ctx context.Context, e observe.Event, g group) {
	m.acquireDuration.Record(ctx, e.Took.Seconds(), g.option(outcomeAttribute(e)))
	if e.Waited > 0 {
		m.activity.endWait(e, g)
		m.waiting.Add(ctx, -1, g.option())
	}
}

var lossReasons = []observe.Reason{observe.Deadline, observe.Clock, observe.Missing, observe.Revoked, observe.Overdue}

func (m *metrics) recordLeaseStart(ctx context.Context, e observe.Event, g group) {
	m.held.Add(ctx, 1, g.option())

	// Prometheus sees no increase in a counter that starts at 1, and would miss the first failure.
	if isFirstInGroup := m.activity.startLease(e, g); isFirstInGroup {
		m.releaseFailures.Add(ctx, 0, g.option())
		for _, reason := range lossReasons {
			m.lost.Add(ctx, 0, g.option(lossAttribute(reason)))
		}
	}
}

func (m *metrics) recordLeaseEnd(ctx context.Context, e observe.Event, g group) {
	m.activity.endLease(e)
	m.held.Add(ctx, -1, g.option())
	m.holdDuration.Record(ctx, e.Took.Seconds(), g.option())

	switch {
	case e.Kind == observe.Lost:
		m.lost.Add(ctx, 1, g.option(lossAttribute(e.Reason)))
	case e.Err != nil:
		m.releaseFailures.Add(ctx, 1, g.option())
	}
}

func (m *metrics) observeGauges(_ context.Context, o metric.Observer) error {
	for g, ages := range m.activity.ages(time.Now()) {
		o.ObserveFloat64(m.oldestLease, ages.oldestLease.Seconds(), g.option())
		o.ObserveFloat64(m.longestStall, ages.longestStall.Seconds(), g.option())
	}
	return nil
}

func (g group) option(extra ...attribute.KeyValue) metric.MeasurementOption {
	return metric.WithAttributeSet(attribute.NewSet(g.attributes(extra...)...))
}

func nodeOption(index int, addr string) metric.MeasurementOption {
	attrs := []attribute.KeyValue{attribute.Int("lock.node.index", index)}
	if addr != "" {
		// The conventional server.address must be a host alone, but addr may have a port, or be a list.
		attrs = append(attrs, attribute.String("lock.node.address", validUTF8(addr)))
	}
	return metric.WithAttributes(attrs...)
}

// durationBuckets returns bucket boundaries in seconds from low, which must be a power of ten, to about high.
//
// A quantile can be off by the width of its bucket, so each boundary is at most 1.5 times the previous one. They
// lie a little above round numbers, because work that is meant to take one second takes a little longer.
func durationBuckets(low, high time.Duration) (bounds []float64) {
	for decade := low.Nanoseconds(); ; decade *= 10 {
		for _, tenths := range []int64{11, 16, 24, 35, 52, 75} {
			bound := decade / 10 * tenths
			bounds = append(bounds, float64(bound)/float64(time.Second))
			if bound >= high.Nanoseconds() {
				return bounds
			}
		}
	}
}

// fractionBuckets returns the boundaries 0.05, 0.1, ..., 1.
func fractionBuckets() (bounds []float64) {
	for percent := 5; percent <= 100; percent += 5 {
		bounds = append(bounds, float64(percent)/100)
	}
	return bounds
}

// A builder creates instruments and collects their errors.
type builder struct {
	meter metric.Meter
	err   error
}

func (b *builder) histogram(name, unit, description string, bounds []float64) metric.Float64Histogram {
	instrument, err := b.meter.Float64Histogram(name, metric.WithUnit(unit), metric.WithDescription(description),
		metric.WithExplicitBucketBoundaries(bounds...))
	b.err = errors.Join(b.err, err)
	return instrument
}

func (b *builder) gauge(name, unit, description string) metric.Float64ObservableGauge {
	instrument, err := b.meter.Float64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(description))
	b.err = errors.Join(b.err, err)
	return instrument
}

func (b *builder) upDownCounter(name, unit, description string) metric.Int64UpDownCounter {
	instrument, err := b.meter.Int64UpDownCounter(name, metric.WithUnit(unit), metric.WithDescription(description))
	b.err = errors.Join(b.err, err)
	return instrument
}

func (b *builder) counter(name, unit, description string) metric.Int64Counter {
	instrument, err := b.meter.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(description))
	b.err = errors.Join(b.err, err)
	return instrument
}
