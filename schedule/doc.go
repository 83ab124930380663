// Package schedule runs a scheduled job once, although several replicas start it. It is not a scheduler: every replica
// calls [Once] when its own scheduler says that a run is due.
//
//	err := schedule.Once(ctx, locks.Mutex("digest"), 30*time.Minute, sendDigest)
//
// Replicas never start at quite the same time, and a short job may be over before the last one tries. So the winner
// keeps the mutex until minHold after its call, even if the job ends or the process dies. The others stop as soon as
// they see that. Until they do, they keep trying for up to minHold/2, which outlasts a restart or a failover.
//
// # Choosing minHold
//
// minHold must be between 500 ms and one year, and no longer than the time between two runs. A longer one tolerates
// later replicas and longer outages. In return, a run can start up to minHold/2 late, and the job cannot be run again
// by hand until the hold ends.
//
// Give every replica the same value: while a deployment changes it, a short job can run twice. The replicas may have
// different values of Expiry.
//
// # The promise
//
// Each run starts on exactly one replica, with these exceptions. It can be repeated if:
//
//   - The replicas start minHold/2 or more apart. That includes the difference between their clocks, a process that
//     is paused, and a schedule in local time on machines with different time zones.
//   - The nodes lose their data before some replica has seen the winner, as when it starts only afterwards. A
//     replica that is waiting looks about once a second. Persistence prevents such a loss in a restart. A RestartGuard
//     of at least minHold makes it harmless, but a restart shortly before a run then skips it. See
//     docs/running.md#restarts-and-failovers in the repository.
//
// It is skipped, and the replicas get an error, if:
//
//   - An outage lasts for about minHold/2 into the run. A grace period or a RestartGuard counts as part of it.
//   - The previous run is still going when this one is due. A run whose process has crashed ends when its lock expires.
//     One that has finished during an outage ends up to 2 s after the outage does.
//   - Something else holds the mutex for minHold/2. That can be the previous run's hold, if a hung node has delayed its
//     release for half a period or more.
//
// It is skipped without an error if an earlier run's hold lasts for minHold/2 into it. That happens if minHold is too
// long for the schedule, after an extra run by hand, and if the node hung as above from the very start of that run.
//
// No replica repeats a job that fails, or whose process dies. If every run counts, see
// docs/fencing.md#a-job-that-must-complete in the repository.
package schedule
