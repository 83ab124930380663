// Package redlatchotel turns the events of a redlatch provider into OpenTelemetry metrics and traces.
//
//	observer, err := redlatchotel.New(nil)
//	if err != nil {
//		return err
//	}
//	locks, err := redlatch.New(&redlatch.Options{KeyPrefix: "lock:", Observer: observer}, nodes...)
//
// This directory also has alerting rules for Prometheus (alerts.yml) and a Grafana dashboard (dashboard.json).
// docs/monitoring.md in the repository has a runbook for each alert.
//
// # Metrics
//
// Their names start with "lock.client.". These have the attributes lock.type, lock.mode and lock.name, and
// lock.election for the locks of election.Run. Each value of lock.name creates about 100 time series.
//
//   - acquire.duration: how long calls took, by lock.outcome: acquired, contended, outage, canceled, closed, invalid or
//     deadlock.
//   - hold.duration: how long leases were held.
//   - waiting, held: calls that are waiting, and leases that are held. A lease with several permits counts once.
//   - oldest_lease: the age of the oldest lease, not counting those with a fixed TTL.
//   - longest_stall: the longest that calls have waited for one lock without any of them getting it.
//   - extension.headroom: the share of a lease that was left when it was extended. Two thirds is normal.
//   - lost: lost leases, by lock.loss.reason. A fixed TTL that runs out is not a loss.
//   - release.failures: releases that failed at the first try. Unless the lock has passed on, they are retried.
//   - owned.duration: how long calls on owned locks took, by lock.operation (acquire, renew or release) and
//     lock.outcome: ok, missing, revoked, or a failure as above. Each pair of these creates about 40 time series. A
//     call on a set counts once, in the group of its first lock. The owner is not an attribute.
//
// These are not about any one lock:
//
//   - nodes.down, extension.failures, grace_periods: nodes whose latest call failed, failed extensions, and the grace
//     periods that restarts and failovers have started, by lock.node.index and lock.node.address. With redigo, the
//     address needs NewAt, and go-redis has none with Sentinel.
//   - events.dropped: events that the observer was too slow for.
//
// # Traces
//
// The span "acquire mutex" covers a call, and its child "wait mutex" the time in the queue. "hold mutex" covers the
// lease, and is marked as failed if the lease was lost or its release failed. Other types of lock have "rw" or
// "semaphore" in place of "mutex". Owned locks have no spans.
//
// If the Redis client is traced too, each batch of calls starts a trace. redisotel.WithCommandsFilter can hide most of
// those, but also hides the program's own pipelines that have only EVAL and EVALSHA.
package redlatchotel
