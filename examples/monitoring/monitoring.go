// Package monitoring has the setup that docs/monitoring.md links to. Its tests run a service with it, and check the
// alerts and the dashboard of contrib/redlatchotel against what Prometheus sees of that service.
package monitoring

import (
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	otelprometheus "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/redlatch/redlatch/contrib/redlatchotel"
	"github.com/redlatch/redlatch/observe"
)

// newObserver returns an observer whose metrics mux serves at /metrics.
func newObserver(mux *http.ServeMux) (func(observe.Event), error) {
	registry := prometheus.NewRegistry()
	exporter, err := otelprometheus.New(otelprometheus.WithRegisterer(registry))
	if err != nil {
		return nil, err
	}
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))

	return redlatchotel.New(&redlatchotel.Options{
		MeterProvider: metric.NewMeterProvider(metric.WithReader(exporter)),
		LockName: func(name string) string {
			// List your own groups. The first match wins.
			for _, group := range []string{"order", "catalog", "export", "pool", "leader"} {
				if strings.HasPrefix(name, group) { // as in "order:4711" or "order/4711"
					return group
				}
			}
			return "other"
		},
	})
}
