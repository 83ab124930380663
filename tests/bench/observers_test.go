package bench

import (
	"context"
	"io"
	"log/slog"
	"testing"

	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/trace"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/contrib/otel"
	"github.com/redlatch/redlatch/observe"
)

// observed returns this project's library on go-redis without an observer, with a log, with a log that has
// debugging on, and with traces and metrics.
func observed(b *testing.B) []Contender {
	traces, meters := trace.NewTracerProvider(trace.WithBatcher(nowhere{})), metric.NewMeterProvider(metric.WithReader(metric.NewManualReader()))
	b.Cleanup(func() { _ = traces.Shutdown(context.Background()) })
	telemetry, err := otel.New(&otel.Options{TracerProvider: traces, MeterProvider: meters})
	if err != nil {
		b.Fatal(err)
	}
	log := func(level slog.Level) func(observe.Event) {
		return observe.Log(slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: level})))
	}
	var all []Contender
	for _, o := range []struct {
		library  string
		observer func(observe.Event)
	}{{"unobserved", nil}, {"log", log(slog.LevelInfo)}, {"log at debug", log(slog.LevelDebug)}, {"otel", telemetry}} {
		c := Ours(&redlatch.Options{Observer: o.observer})[0]
		c.Library = o.library
		all = append(all, c)
	}
	return all
}

// nowhere takes spans.
type nowhere struct{}

func (nowhere) ExportSpans(context.Context, []trace.ReadOnlySpan) error { return nil }
func (nowhere) Shutdown(context.Context) error                          { return nil }

// BenchmarkObservers locks and unlocks a free name, with each observer in turn, and reports each p50 to that
// without one.
func BenchmarkObservers(b *testing.B) {
	s := open(b, 1)
	cs := observed(b)
	inTurns(b, s, 1, cs, func(Contender) Contender { return cs[0] })
}

// BenchmarkObserversAlone is the same, one after the other, for the allocations.
func BenchmarkObserversAlone(b *testing.B) {
	s := open(b, 1)
	for _, c := range observed(b) {
		b.Run(label(c), func(b *testing.B) {
			client, own := ready(b, s, 1, c)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if err := client.Hold(b.Context(), own[i%len(own)], nil); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
