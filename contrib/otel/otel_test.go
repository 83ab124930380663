package otel_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/leaktest"
	"github.com/redlatch/redlatch/contrib/otel"
	"github.com/redlatch/redlatch/redlatchtest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Check(m.Run())) }

// open returns a provider on one server that is played, and that server.
func open(t *testing.T, opts *otel.Options) (*redlatch.Provider, *redlatchtest.Node) {
	t.Helper()
	observer, err := otel.New(opts)
	if err != nil {
		t.Fatal(err)
	}
	server := &redlatchtest.Node{}
	locks, err := redlatch.New(&redlatch.Options{Expiry: 3 * time.Second, Observer: observer}, server)
	if err != nil {
		t.Fatal(err)
	}
	return locks, server
}

// live takes a lock twice at a time, loses it, and fails to have it.
func live(ctx context.Context, t *testing.T, locks *redlatch.Provider, server *redlatchtest.Node) {
	mutex := locks.Mutex("order/4711")
	first, err := mutex.Lock(ctx)
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(1500*time.Millisecond, func() {
		if err := first.Release(ctx); err != nil {
			t.Error(err)
		}
	})
	second, err := mutex.Lock(ctx) // when the first one has released
	if err != nil {
		t.Fatal(err)
	}
	server.Restart()
	<-second.Lost()
	if lease, err := mutex.TryLock(ctx); err != nil {
		t.Error(err)
	} else if _, err := mutex.TryLock(ctx); !errors.Is(err, redlatch.ErrNotAcquired) {
		t.Errorf("got %v, want %v", err, redlatch.ErrNotAcquired)
	} else if err := lease.Release(ctx); err != nil {
		t.Error(err)
	}
	server.Fail(nil)
	if _, err := mutex.TryLock(ctx); err == nil {
		t.Error("acquired from a server that is away")
	}
	server.Recover()
}

func TestTraces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		spans := tracetest.NewInMemoryExporter()
		tracer := trace.NewTracerProvider(trace.WithSyncer(spans))
		locks, server := open(t, &otel.Options{TracerProvider: tracer})
		ctx, request := tracer.Tracer("test").Start(context.Background(), "request")
		live(ctx, t, locks, server)
		if err := locks.Close(); err != nil {
			t.Error(err)
		}
		request.End()

		var got []string
		byName := map[string]tracetest.SpanStubs{}
		for _, s := range spans.GetSpans() {
			got = append(got, s.Name)
			byName[s.Name] = append(byName[s.Name], s)
			if s.Name != "wait mutex" && s.Name != "request" && s.Parent.SpanID() != request.SpanContext().SpanID() {
				t.Errorf("the parent of %q is not the caller's span", s.Name)
			}
		}
		slices.Sort(got)
		if want := "acquire mutex 5, hold mutex 3, request 1, wait mutex 1"; count(got) != want {
			t.Fatalf("got the spans %s, want %s", count(got), want)
		}
		calls, holds, wait := byName["acquire mutex"], byName["hold mutex"], byName["wait mutex"][0]
		if call := calls[1]; wait.Parent.SpanID() != call.SpanContext.SpanID() || call.EndTime.Sub(call.StartTime) < time.Second || wait.EndTime.Sub(wait.StartTime) < time.Second {
			t.Errorf("the second call is %v and its wait %v, want more than a second each", call, wait)
		}
		if lost := holds[1]; lost.Status.Code != codes.Error || lost.Status.Description != "majority" || len(lost.Links) != 1 || lost.Links[0].SpanContext.SpanID() != calls[1].SpanContext.SpanID() {
			t.Errorf("got %+v, want a loss, with a link to its call", lost)
		}
		if holds[0].Status.Code != codes.Unset || calls[3].Status.Code != codes.Unset || calls[4].Status.Code != codes.Error {
			t.Error("a release or a refusal is an error, or an outage is none")
		}
	})
}

// count says how often each of the sorted words is there.
func count(words []string) string {
	var all []string
	for i := 0; i < len(words); {
		n := 1
		for i+n < len(words) && words[i+n] == words[i] {
			n++
		}
		all = append(all, fmt.Sprint(words[i], " ", n))
		i += n
	}
	return strings.Join(all, ", ")
}

func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader := metric.NewManualReader()
		locks, server := open(t, &otel.Options{
			MeterProvider: metric.NewMeterProvider(metric.WithReader(reader)),
			LockName:      func(name string) string { kind, _, _ := strings.Cut(name, "/"); return kind },
		})
		live(t.Context(), t, locks, server)
		held, err := locks.RWMutex("catalogue").RLock(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond) // events come a moment later
		got := read(t, reader)
		for _, want := range []string{
			"lock.client.acquire.duration{lock.mode=exclusive,lock.name=order,lock.outcome=acquired,lock.type=mutex} 3",
			"lock.client.acquire.duration{lock.mode=exclusive,lock.name=order,lock.outcome=others,lock.type=mutex} 1",
			"lock.client.acquire.duration{lock.mode=exclusive,lock.name=order,lock.outcome=outage,lock.type=mutex} 1",
			"lock.client.wait.duration{lock.mode=exclusive,lock.name=order,lock.outcome=acquired,lock.type=mutex} 1",
			"lock.client.hold.duration{lock.mode=exclusive,lock.name=order,lock.type=mutex} 3",
			"lock.client.waiting{lock.mode=exclusive,lock.name=order,lock.type=mutex} 0",
			"lock.client.held{lock.mode=exclusive,lock.name=order,lock.type=mutex} 0",
			"lock.client.held{lock.mode=shared,lock.name=catalogue,lock.type=rw} 1",
			"lock.client.lost{lock.loss.reason=majority,lock.mode=exclusive,lock.name=order,lock.type=mutex} 1",
			"lock.client.lost{lock.loss.reason=deadline,lock.mode=exclusive,lock.name=order,lock.type=mutex} 0",
			"lock.client.nodes.lost{lock.node.index=0} 0",
			"lock.client.node.failures{lock.node.failure=node lost,lock.node.index=0} 1",
			"lock.client.extension.validity{lock.mode=exclusive,lock.name=order,lock.type=mutex} 1",
		} {
			if !slices.Contains(got, want) {
				t.Errorf("there is no %s in\n%s", want, strings.Join(got, "\n"))
			}
		}
		if err := held.Release(t.Context()); err != nil {
			t.Error(err)
		}
		if err := locks.Close(); err != nil {
			t.Error(err)
		}
		if got := read(t, reader); !slices.Contains(got, "lock.client.held{lock.mode=shared,lock.name=catalogue,lock.type=rw} 0") {
			t.Errorf("a lease is held after the provider was closed: %q", got)
		}
	})
}

// read returns all that is measured: of a histogram, how many values it has.
func read(t *testing.T, reader metric.Reader) (all []string) {
	t.Helper()
	var data metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &data); err != nil {
		t.Fatal(err)
	}
	add := func(name string, attrs attribute.Set, value any) {
		all = append(all, fmt.Sprintf("%s{%s} %d", name, attrs.Encoded(attribute.DefaultEncoder()), value))
	}
	for _, m := range data.ScopeMetrics[0].Metrics {
		switch d := m.Data.(type) {
		case metricdata.Sum[int64]:
			for _, p := range d.DataPoints {
				add(m.Name, p.Attributes, p.Value)
			}
		case metricdata.Histogram[float64]:
			for _, p := range d.DataPoints {
				add(m.Name, p.Attributes, p.Count)
			}
		}
	}
	return all
}
