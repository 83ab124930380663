// Package otel makes OpenTelemetry traces and metrics of what the locks of a program go through.
//
//	observer, err := otel.New(nil)
//	if err != nil {
//		return err
//	}
//	locks, err := redlatch.New(&redlatch.Options{Observer: observer}, nodes...)
//
// docs/running.md in the repository lists spans, metrics and attributes. dashboard.json beside this file is for Grafana,
// alerts.yml for Prometheus.
package otel
