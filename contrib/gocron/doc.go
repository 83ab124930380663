// Package gocron lets the schedulers of several replicas (github.com/go-co-op/gocron) run each job on one
// of them.
//
//	locker, err := gocron.NewLocker(locks, 20*time.Second)
//	...
//	scheduler, err := cron.NewScheduler(cron.WithDistributedLocker(locker))
//
// With a [Locker] the first replica that asks runs the job, once a tick. With an [Elector] one replica runs all jobs until it
// dies; in the tick in which the leadership changes a job may run twice, or not at all, where the replicas' clocks
// differ.
package gocron
