package virtual_test

import (
	"cmp"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/ids"
	"github.com/redlatch/redlatch/owned"
	"github.com/redlatch/redlatch/tests/checker"
	"github.com/redlatch/redlatch/tests/service"
	"github.com/redlatch/redlatch/tests/sim"
)

// The tests in this file follow docs/procedures.md, and their comments name its steps. The procedures that depend on
// the server's own behavior are tested in package servers.

const (
	serviceStep = 2 * time.Second
	longestLock = service.HoldSteps * serviceStep // of the service's Expiry, fixed TTL and minimum hold time
	guard       = service.TTL                     // the shortest that the service can use
	downtime    = 10 * time.Second                // of a server that restarts
	suspension  = 12 * serviceStep                // of a lock that is not used during a deployment
)

// settings are what all processes of the service have to agree on.
type settings struct {
	nodes  string // in order; "a" is the world's first node
	prefix string
	guard  time.Duration
}

// connect returns a function that creates a provider with the given settings.
func (w *world) connect(with settings) func() *redlatch.Provider {
	pickNodes := func(conns []*conn) (nodes []core.Scripter) {
		for _, letter := range with.nodes {
			nodes = append(nodes, conns[letter-'a'])
		}
		return nodes
	}
	opts := redlatch.Options{KeyPrefix: with.prefix, RestartGuard: with.guard}
	return func() *redlatch.Provider { return w.newProcessOn(pickNodes, opts).Provider }
}

func (w *world) startService(with settings) *service.Service {
	w.awaitGuard(with)
	return service.Start(w.T, service.Config{Step: serviceStep, MaxGap: 2 * serviceStep}, w.connect(with))
}

// awaitGuard waits until doctor would no longer say that a node has just started.
func (w *world) awaitGuard(with settings) {
	for _, letter := range with.nodes {
		n := w.nodes[letter-'a']
		if n.Down() {
			continue
		}
		probe := w.connect(settings{string(letter), "doctor:", with.guard})()
		for probe.Ping(w.ctx) != nil {
			w.mustSucceed(w.ctx.Err())
			time.Sleep(time.Second)
		}
	}
}

// holdersOf returns what "redlatch show" would.
func (w *world) holdersOf(locks *redlatch.Provider, name string) []admin.Holder {
	w.Helper()
	return w.inspect(service.Locker(locks, name)).Holders
}

// owners returns the holders that "redlatch ls" would show as owners.
func (w *world) owners(locks *redlatch.Provider) []admin.Holder {
	holders := slices.Concat(w.holdersOf(locks, service.Owned), w.holdersOf(locks, queuedJobLock))
	return slices.DeleteFunc(holders, func(h admin.Holder) bool {
		parts, _ := ids.Parse(h.ID)
		return !h.HasQuorum || parts.Mode != "owned"
	})
}

func (w *world) awaitNoOwner(with settings) {
	command := w.connect(with)()
	for len(w.owners(command)) > 0 {
		time.Sleep(serviceStep)
	}
}

const queuedJobLock = "deploy"

// A queuedJob is a "redlatch lock --wait" behind a "redlatch run", so at first "redlatch ls" names no owner. Once the
// job has the lock, it relies on it for the whole TTL.
type queuedJob struct {
	w        *world
	ahead    *redlatch.Lease
	acquired chan struct{} // closed when record has been set
	record   owned.Record
}

func (w *world) queueJob(with settings, ttl time.Duration) *queuedJob {
	j := &queuedJob{w: w, ahead: w.lock(w.connect(with)().Mutex(queuedJobLock)), acquired: make(chan struct{})}
	lock := w.connect(with)().OwnedLock(queuedJobLock)
	go func() {
		defer close(j.acquired)
		var err error
		j.record, err = lock.Acquire(w.ctx, "queued", ttl, nil)
		w.wantNoError(err)
	}()
	time.Sleep(fewRoundTrips)
	return j
}

// letAcquire ends the "redlatch run", and waits until the job has acquired the lock.
func (j *queuedJob) letAcquire() {
	j.w.mustSucceed(j.ahead.Release(j.w.ctx))
	<-j.acquired
}

// wantNoSecondOwner acquires the job's lock with new settings, and checks that the job no longer relies on it.
func (j *queuedJob) wantNoSecondOwner(with settings) {
	_, err := j.w.connect(with)().OwnedLock(queuedJobLock).Acquire(j.w.ctx, "next", service.TTL, nil)
	j.w.mustSucceed(err)
	if left := time.Until(j.record.ValidUntil); left > 0 {
		j.w.Errorf("the lock has two owners: the queued job still has it for %v", left)
	}
}

// waitForOlderLocks follows the section of that name.
func (w *world) waitForOlderLocks(with settings) {
	start, command := time.Now(), w.connect(with)() // 1
	time.Sleep(longestLock)                         // 2

	isOlder := func(h admin.Holder) bool { return h.Since.Before(start) }
	for slices.ContainsFunc(w.owners(command), isOlder) { // 3
		time.Sleep(serviceStep)
	}
}

func (n *node) restartAfter(downtime time.Duration, keep sim.Keep) {
	n.Crash(keep)
	time.Sleep(downtime)
	n.Restart(0)
}

func TestProcedureRestartWithPersistence(t *testing.T) {
	skipIfShort(t)
	for nodes, unavailable := range map[string][]string{
		"a":   service.All,
		"abc": {service.Permits, service.Owned},
	} {
		runNamed(t, nodes, len(nodes), func(w *world) {
			s := w.startService(settings{nodes: nodes})
			s.AwaitProgress()

			for _, n := range w.nodes {
				n.restartAfter(downtime, sim.KeepAll) // 2 and 3
				time.Sleep(expiry)                    // 4
			}
			s.Finish(service.Interruptions{Unavailable: unavailable, For: downtime})
		})
	}
}

func TestProcedureRestartWithAGuard(t *testing.T) {
	skipIfShort(t)
	for nodes, interrupted := range map[string][]string{
		"a":   service.All,
		"abc": {service.Permits},
	} {
		runNamed(t, nodes, len(nodes), func(w *world) {
			with := settings{nodes: nodes, guard: guard}
			s := w.startService(with)
			s.AwaitProgress()

			stopped := downtime
			if len(nodes) == 1 {
				stopped = longestLock - guard // the minimum hold time is longer than the guard
			}
			for _, n := range w.nodes {
				// The procedure warns that a lock is at risk if only a bare majority has granted it.
				if !n.lacksOwner() && slices.ContainsFunc(w.nodes, (*node).lacksOwner) {
					interrupted = append(interrupted, service.Owned)
				}
				n.restartAfter(stopped, sim.KeepNone) // 2
				w.awaitGuard(with)                    // 3
				w.waitForOlderLocks(with)             // 4
			}
			s.Finish(service.Interruptions{Unavailable: interrupted, For: stopped + guard, Lost: interrupted})
		})
	}
}

func (n *node) lacksOwner() bool { return len(n.list("KEYS", "*:redlatch:owner")) == 0 }

// changeNodes adds or removes one node. The queued jobs get their locks during the deployment.
func (w *world) changeNodes(s *service.Service, from, to settings, queued ...*queuedJob) {
	w.awaitGuard(to) // 1

	resumeOwned := s.Suspend(service.Owned) // 2
	w.awaitNoOwner(from)

	resumePermits := func() {}
	if from.nodes[0] != to.nodes[0] {
		resumePermits = s.Suspend(service.Permits) // 3
	}

	s.Deploy(w.connect(to)) // 4
	for _, job := range queued {
		job.letAcquire()
	}
	w.awaitNoOwner(from)

	resumeOwned() // 5
	resumePermits()
	w.waitForOlderLocks(to) // 6
}

func TestProcedureChangeTheNodes(t *testing.T) {
	skipIfShort(t)
	for name, tt := range map[string]struct {
		lists []string
		guard time.Duration
	}{
		"add two":           {[]string{"a", "ab", "abc"}, 0},
		"remove two":        {[]string{"abc", "ab", "a"}, 0},
		"replace the last":  {[]string{"abc", "abcd", "abd"}, 0},
		"replace the first": {[]string{"abc", "abcd", "bcd"}, 0},
		"move":              {[]string{"a", "ad", "d"}, 0},
		"move with a guard": {[]string{"a", "ad", "d"}, 10 * guard},
	} {
		runNamed(t, name, 4, func(w *world) {
			from := settings{nodes: tt.lists[0], guard: tt.guard}
			s := w.startService(from)
			s.AwaitProgress()
			w.nodes[3].restartEmpty() // "d" is a new server

			for _, nodes := range tt.lists[1:] {
				to := settings{nodes: nodes, guard: tt.guard}
				w.changeNodes(s, from, to)
				from = to
			}

			suspended := []string{service.Owned}
			if from.nodes[0] != 'a' {
				suspended = append(suspended, service.Permits)
			}
			s.Finish(service.Interruptions{Unavailable: suspended, For: suspension})
		})
	}
}

func TestProcedureChangeTheNodesWhileAJobIsQueued(t *testing.T) {
	skipIfShort(t)
	const ttl = 10 * time.Minute // outlasts both rounds, unless a step waits for it
	for _, last := range []string{"abc", "b"} {
		runNamed(t, last, 3, func(w *world) {
			from, between, to := settings{nodes: "a"}, settings{nodes: "ab"}, settings{nodes: last}
			s := w.startService(from)
			s.AwaitProgress()
			job := w.queueJob(from, ttl)

			w.changeNodes(s, from, between, job)
			w.changeNodes(s, between, to)
			job.wantNoSecondOwner(to)

			suspended := []string{service.Owned, service.Permits}
			s.Finish(service.Interruptions{Unavailable: suspended, For: suspension + ttl})
		})
	}
}

func TestProcedureReplaceADeadNode(t *testing.T) {
	skipIfShort(t)
	run(t, 4, func(w *world) {
		w.nodes[2].Crash(sim.KeepNone)
		s := w.startService(settings{nodes: "abc"})
		s.AwaitProgress()

		w.changeNodes(s, settings{nodes: "abc"}, settings{nodes: "ab"})
		w.changeNodes(s, settings{nodes: "ab"}, settings{nodes: "abd"})
		s.Finish(service.Interruptions{Unavailable: []string{service.Owned}, For: suspension})
	})
}

func TestProcedureChangeASharedSetting(t *testing.T) {
	skipIfShort(t)
	for name, tt := range map[string]struct{ from, to settings }{
		"prefix":       {settings{nodes: "abc"}, settings{nodes: "abc", prefix: "lock:"}},
		"database":     {settings{nodes: "a"}, settings{nodes: "b"}}, // another database is as good as another server
		"order":        {settings{nodes: "abc"}, settings{nodes: "cba"}},
		"add guard":    {settings{nodes: "a"}, settings{nodes: "a", guard: guard}},
		"raise guard":  {settings{nodes: "a", guard: guard}, settings{nodes: "a", guard: 10 * guard}},
		"remove guard": {settings{nodes: "a", guard: guard}, settings{nodes: "a"}},
	} {
		runNamed(t, name, 3, func(w *world) {
			s := w.startService(tt.from)
			s.AwaitProgress()
			job := w.queueJob(tt.from, cmp.Or(tt.from.guard, longestLock+serviceStep))

			w.awaitGuard(tt.to)                // 1
			resume := s.Suspend(service.Owned) // 2
			w.awaitNoOwner(tt.from)
			s.StopProcesses() // 3
			job.letAcquire()

			command := w.connect(tt.from)()
			isHeld := func(name string) bool { return len(w.holdersOf(command, name)) > 0 }
			for slices.ContainsFunc(service.All, isHeld) || isHeld(queuedJobLock) { // 4
				time.Sleep(time.Second)
			}
			for tt.from.guard != tt.to.guard && slices.ContainsFunc(w.nodes, (*node).hasLockData) { // 5
				time.Sleep(time.Second)
			}

			s.StartProcesses(w.connect(tt.to)) // 6
			resume()
			job.wantNoSecondOwner(tt.to)
			s.Finish(service.Interruptions{Unavailable: service.All, For: 2 * time.Minute})
		})
	}
}

func (n *node) hasLockData() bool { return len(n.list("KEYS", "*[}|]:redlatch:*")) > 0 }

func TestProcedureLeaveNodesThatAreGone(t *testing.T) {
	skipIfShort(t)
	run(t, 2, func(w *world) {
		s := w.startService(settings{nodes: "a"})
		s.AwaitProgress()
		time.Sleep(expiry)
		w.nodes[0].Crash(sim.KeepNone)

		s.StopProcesses()                                 // 3
		time.Sleep(longestLock)                           // in place of 4
		s.StartProcesses(w.connect(settings{nodes: "b"})) // 6
		s.Finish(service.Interruptions{Unavailable: service.All, For: longestLock + 4*timeout, Lost: service.All})
	})
}

// This is the mistake that the procedure above avoids. It shows that the service can detect two holders.
func TestNewPrefixInARollingDeploymentGivesTwoHolders(t *testing.T) {
	run(t, 1, func(w *world) {
		s := w.startService(settings{nodes: "a"})
		time.Sleep(serviceStep)
		s.Deploy(w.connect(settings{nodes: "a", prefix: "lock:"}))

		for _, name := range service.All {
			if name == service.Owned {
				continue // its owner finds out at a renewal, before the next one gets it
			}
			violation, ok := errors.AsType[*checker.Violation](s.Violations(name))
			if !ok || violation.Rule != checker.RuleExclusion {
				w.Errorf("%s: got the violation %v, want two holders", name, violation)
			}
		}
	})
}

// startStuckProcess returns a process that holds each of the service's locks, and never releases them.
func (w *world) startStuckProcess() *process {
	p := w.newProcess()
	w.lock(service.Locker(p.Provider, service.Leader))
	w.lock(service.Locker(p.Provider, service.Busy))
	w.lock(service.Locker(p.Provider, service.Permits))
	w.lock(w.withTTL(p.Mutex(service.FixedTTL), 5*time.Minute))
	w.lock(redlatch.HoldAtLeast(p.Mutex(service.MinimumHold), 5*time.Minute))
	_, err := p.OwnedLock(service.Owned).TryAcquire(w.ctx, "stuck", 5*time.Minute, nil)
	w.mustSucceed(err)
	return p
}

func TestProcedureFreeAStuckLock(t *testing.T) {
	skipIfShort(t)
	runOn1And3(t, func(w *world) {
		stuck, with := w.startStuckProcess(), settings{nodes: "abc"[:len(w.nodes)]}
		s, command := w.startService(with), w.connect(with)()
		time.Sleep(expiry + time.Second)

		holderIDs := map[string]string{}
		for _, name := range service.All {
			holderIDs[name] = w.holdersOf(command, name)[0].ID // 1
			wantEqual(w, "grants of "+name+" while its holder runs", s.Grants(name), 0)
		}
		stuck.kill() // 2
		for name, id := range holderIDs {
			w.wantNoError(admin.RevokeNow(w.ctx, service.Locker(command, name), id)) // 3
		}

		time.Sleep(serviceStep / 2)
		for name := range holderIDs {
			wantEqual(w, "grants of "+name, s.Grants(name), 1)
		}
		s.Finish(service.Interruptions{})
	})
}

func TestProcedureFreeALockWhoseReleaseWasForgotten(t *testing.T) {
	skipIfShort(t)
	run(t, 1, func(w *world) {
		healthy, with := w.newProcess(), settings{nodes: "a"}
		lease := w.lock(service.Locker(healthy.Provider, service.Leader))
		_, err := healthy.OwnedLock(service.Owned).TryAcquire(w.ctx, "finished", time.Hour, nil)
		w.mustSucceed(err)
		w.nodes[0].Save()
		w.release(lease)
		w.mustSucceed(healthy.OwnedLock(service.Owned).Release(w.ctx, "finished"))
		w.nodes[0].FailOver(sim.KeepSaved)

		command := w.connect(with)()
		holders := w.holdersOf(command, service.Leader)
		wantEqual(w, "holders after the failover", len(holders), 1)
		time.Sleep(time.Until(holders[0].Until) + fewRoundTrips)
		wantEqual(w, "holders once the lock is due to expire", len(w.holdersOf(command, service.Leader)), 0)

		w.wantNoError(command.OwnedLock(service.Owned).Release(w.ctx, "finished"))
		wantEqual(w, "owners after another release", len(w.holdersOf(command, service.Owned)), 0)
	})
}

func TestProcedureFreeALockWhoseHolderCannotBeStopped(t *testing.T) {
	skipIfShort(t)
	run(t, 3, func(w *world) {
		w.startStuckProcess()
		with := settings{nodes: "abc"}
		s, command := w.startService(with), w.connect(with)()
		time.Sleep(expiry + time.Second)

		concurrently(len(service.All), func(i int) {
			name := service.All[i]
			holder := w.holdersOf(command, name)[0]
			w.wantNoError(admin.Revoke(w.ctx, service.Locker(command, name), holder.ID))

			time.Sleep(time.Until(holder.Until) - fewRoundTrips)
			wantEqual(w, "grants of "+name+" before it expires", s.Grants(name), 0)
			time.Sleep(serviceStep / 2)
			wantEqual(w, "grants of "+name+" afterwards", s.Grants(name), 1)
		})
		s.Finish(service.Interruptions{})
	})
}
