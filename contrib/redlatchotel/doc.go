// Package redlatchotel turns the events of a redlatch provider into OpenTelemetry metrics and traces.
//
//	observer, err := redlatchotel.New(nil)
//	if err != nil {
//		return err
//	}
//	locks, err := redlatch.New(&redlatch.Options{KeyPrefix: "lock:", Observer: observer}, nodes...)
//
// This directory also has alerting rules for Prometheus (alerts.yml) and a Grafana dashboard (dashboard.json).
// docs/monitoring.md in the repository describes them, and lists the metrics and spans.
package redlatchotel
