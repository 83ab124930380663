package monitoring

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/owned"
)

const (
	troubleTime  = 8 * time.Minute // how long most incidents last
	recoveryTime = 4 * time.Minute // how soon afterwards the pages must have stopped
)

// An alert must start to fire within some time of the start of an incident.
type alert struct {
	name, lockType, lockName string
	within                   time.Duration
}

// In each incident the listed alerts must fire, and no others.
type incident struct {
	name     string
	start    func(*service)
	duration time.Duration // the default is troubleTime
	want     []alert
}

// These happen to a service that uses leases.
var incidents = []incident{
	{
		name:     "healthy",
		duration: 15 * time.Minute,
		start: func(s *service) {
			// Both replicas start a long job, and one of them is refused.
			s.startHolding(s.mutex(0, "export"), 12*time.Minute)
			s.mutex(1, "export").TryLock(s.ctx)

			// A lock is left to expire on purpose, and refuses everyone until then.
			digest := s.mutex(0, "digest").With(redlatch.LockOptions{TTL: 12 * time.Minute})
			s.startHolding(digest, time.Hour)
			s.every(time.Minute, func() { s.hold(redlatch.Within(s.mutex(1, "digest"), 0), time.Second) })

			// A popular order always has waiters.
			for i := range s.replicas {
				s.every(0, func() { s.hold(s.mutex(i, "order/1"), 25*time.Second) })
			}
		},
	},
	{
		name: "standbys start beside a long job",
		start: func(s *service) {
			// These two locks are in the same group, "other".
			s.startHolding(s.mutex(0, "backup"), troubleTime)
			s.startHolding(s.outsider.Mutex("scheduler"), troubleTime)

			// A new gocronlock.Elector tries its lock before it waits for it.
			for range 6 {
				time.Sleep(time.Minute)
				err := election.Run(s.ctx, redlatch.Within(s.mutex(1, "scheduler"), 0), nil)
				if !errors.Is(err, redlatch.ErrNotAcquired) {
					s.t.Errorf("got the error %v, want ErrNotAcquired", err)
				}
			}
		},
	},
	{
		name: "short failover",
		start: func(s *service) {
			// Calls fail both before and after a scrape, so Prometheus sees their number rise.
			time.Sleep(scrapeInterval - 8*time.Second)
			s.failNodes(16*time.Second, 0, 1, 2)
			time.AfterFunc(16*time.Second, s.reportGracePeriod)
			for range 15 {
				s.mutex(0, "order/1").TryLock(s.ctx)
				time.Sleep(time.Second)
			}
		},
	},
	{
		name: "two stray errors",
		start: func(s *service) {
			s.failCallAfter(7 * time.Second) // Prometheus sees no increase in a series that has just appeared
			s.failCallAfter(5 * time.Minute)
			s.failCallAfter(2 * time.Minute)
		},
	},
	{
		name: "rare calls keep failing",
		start: func(s *service) {
			s.failCallAfter(7 * time.Second)
			for range 4 {
				s.failCallAfter(90 * time.Second)
			}
		},
		want: []alert{{"RedlatchOutage", "mutex", "", 6 * time.Minute}},
	},
	{
		name: "one order hangs and a call waits for it",
		start: func(s *service) {
			s.startHolding(s.mutex(0, "order/9"), troubleTime)
			s.startHolding(s.mutex(1, "order/9"), orderTime)
		},
		want: []alert{{"RedlatchHolderHangs", "mutex", "order", 7 * time.Minute}},
	},
	{
		name: "one order hangs and calls give up on it",
		start: func(s *service) {
			s.startHolding(s.mutex(0, "order/9"), troubleTime)
			s.every(time.Minute, func() { s.hold(redlatch.Within(s.mutex(1, "order/9"), 2*time.Second), orderTime) })
		},
		want: []alert{{"RedlatchHolderHangs", "mutex", "order", 7 * time.Minute}},
	},
	{
		name: "an unlisted lock hangs and calls give up on it",
		start: func(s *service) {
			s.startHolding(s.mutex(0, "invoice:9"), troubleTime)
			s.every(time.Minute, func() { s.hold(redlatch.Within(s.mutex(1, "invoice:9"), 2*time.Second), orderTime) })
		},
		want: []alert{{"RedlatchHolderHangs", "mutex", "other", 7 * time.Minute}},
	},
	{
		name: "one order hangs in a process without metrics",
		start: func(s *service) {
			s.startHolding(s.outsider.Mutex("order/9"), troubleTime)
			s.startHolding(s.mutex(1, "order/9"), orderTime)
		},
		want: []alert{{"RedlatchHolderHangs", "mutex", "order", 7 * time.Minute}},
	},
	{
		name: "all workers hang",
		start: func(s *service) {
			s.workersHang.Store(true)
			time.AfterFunc(troubleTime, func() { s.workersHang.Store(false) })
		},
		want: []alert{{"RedlatchPoolStalled", "semaphore", "pool", 3 * time.Minute}},
	},
	{
		name:  "the first node fails",
		start: func(s *service) { s.failNodes(troubleTime, 0) },
		want: []alert{
			{"RedlatchSemaphoreNodeDown", "", "", 90 * time.Second},
			{"RedlatchOutage", "semaphore", "", 6 * time.Minute},
			{"RedlatchNodeDown", "", "", 6 * time.Minute},
		},
	},
	{
		name:  "another node fails",
		start: func(s *service) { s.failNodes(troubleTime, 2) },
		want:  []alert{{"RedlatchNodeDown", "", "", 6 * time.Minute}},
	},
	{
		name:  "a majority fails",
		start: func(s *service) { s.failNodes(troubleTime, 1, 2) },
		want: []alert{
			{"RedlatchOutage", "mutex", "", 5*time.Minute + 30*time.Second},
			{"RedlatchLeaseLost", "", "", time.Minute},
			{"RedlatchNodeDown", "", "", 6 * time.Minute},
		},
	},
	{
		name: "a majority fails while a call is waiting",
		start: func(s *service) {
			s.startHolding(s.outsider.RWMutex("catalog"), troubleTime)
			s.startHolding(s.replicas[0].locks.RWMutex("catalog"), time.Second)
			s.failNodes(troubleTime, 1, 2)
		},
		want: []alert{
			{"RedlatchOutage", "rw", "", 5*time.Minute + 30*time.Second},
			{"RedlatchOutage", "mutex", "", 5*time.Minute + 30*time.Second},
			{"RedlatchLeaseLost", "", "", time.Minute},
			{"RedlatchNodeDown", "", "", 6 * time.Minute},
		},
	},
	{
		name:  "the nodes lose their data",
		start: (*service).restartNodes,
		want:  []alert{{"RedlatchLeaseLost", "", "", time.Minute}},
	},
	{
		name:  "the release of an owned lock fails",
		start: func(s *service) { s.failRelease("order/9") },
		want:  []alert{{"RedlatchOwnedCallFailed", "", "order", time.Minute}},
	},
	{
		name: "an operator revokes an owned lock",
		start: func(s *service) {
			lock := s.own("order/9")
			state, err := admin.Inspect(s.ctx, lock)
			if err != nil || admin.Revoke(s.ctx, lock, state.Holders[0].ID) != nil {
				s.t.Error("the lock was not revoked")
			}
			s.renew(lock, redlatch.ErrRevoked)
			lock.Release(s.ctx, "cart")
		},
	},
	{
		name:     "a lease is never released",
		duration: 62 * time.Minute,
		start:    func(s *service) { s.startHolding(s.mutex(0, "order/9"), 62*time.Minute) },
		want:     []alert{{"RedlatchLeaseLeaked", "mutex", "order", 61 * time.Minute}},
	},
}

// These happen to a service that has only owned locks.
var ownedIncidents = []incident{
	{
		name: "owners are displaced or come too late",
		start: func(s *service) {
			s.displaceOwner("order/9")

			expired := s.own("order/10")
			time.Sleep(2 * time.Minute)
			s.renew(expired, owned.ErrNotLocked)
		},
	},
	{
		name: "releases find nothing to free",
		start: func(s *service) {
			s.reportGracePeriod()
			lock := s.own("order/9")
			for _, step := range []struct {
				owner string
				want  error
			}{{"another cart", redlatch.ErrNotAcquired}, {"cart", nil}, {"cart", owned.ErrNotLocked}} {
				if err := lock.Release(s.ctx, step.owner); !errors.Is(err, step.want) {
					s.t.Errorf("got the error %v, want %v", err, step.want)
				}
			}
		},
	},
	{
		name:     "a planned failover beside a displaced owner",
		duration: 55 * time.Minute,
		start: func(s *service) {
			s.displaceOwner("order/9")
			time.AfterFunc(40*time.Minute, s.reportGracePeriod)
		},
	},
	{
		name:     "the nodes lose many locks beside a displaced owner",
		duration: 50 * time.Minute,
		start: func(s *service) {
			s.displaceOwner("order/9")
			for i := range 20 {
				s.startHeartbeat(fmt.Sprint("order/", 100+i))
			}
			time.Sleep(40 * time.Minute)
			s.restartNodes()
			s.reportGracePeriod()
		},
		want: []alert{
			{"RedlatchOwnedCallFailed", "", "catalog", 41 * time.Minute},
			{"RedlatchOwnedCallFailed", "", "order", 43 * time.Minute},
		},
	},
	{
		name:     "a replica's first missing lock, long after the other's",
		duration: 22 * time.Minute,
		start: func(s *service) {
			s.renewMissingLock()
			time.Sleep(20 * time.Minute)
			s.reportGracePeriod()
			s.renew(s.replicas[1].locks.OwnedLock("order/gone"), owned.ErrNotLocked)
		},
		want: []alert{{"RedlatchOwnedCallFailed", "", "order", 21 * time.Minute}},
	},
	{
		name: "the nodes come back empty after an outage",
		start: func(s *service) {
			s.failNodes(time.Minute, 0, 1, 2)
			time.Sleep(time.Minute)
			s.restartNodes()

			// Only writes are sure to reach a node that was down, and so show that it has recovered.
			s.startHeartbeat("export")
		},
		want: []alert{{"RedlatchOwnedCallFailed", "", "catalog", 2 * time.Minute}},
	},
	{
		name:  "a release fails",
		start: func(s *service) { s.failRelease("order/9") },
		want:  []alert{{"RedlatchOwnedCallFailed", "", "order", time.Minute}},
	},
	{
		name:  "one node fails",
		start: func(s *service) { s.failNodes(troubleTime, 0) },
		want:  []alert{{"RedlatchNodeDown", "", "", 6 * time.Minute}},
	},
	{
		name:  "a majority fails",
		start: func(s *service) { s.failNodes(troubleTime, 1, 2) },
		want: []alert{
			{"RedlatchOutage", "owned lock", "", 5*time.Minute + 30*time.Second},
			{"RedlatchNodeDown", "", "", 6 * time.Minute},
		},
	},
	{
		name: "a majority hangs",
		start: func(s *service) {
			for _, node := range s.nodes[1:] {
				node.Hang()
				time.AfterFunc(troubleTime, node.Recover)
			}
		},
		want: []alert{
			{"RedlatchOutage", "owned lock", "", 5*time.Minute + 30*time.Second},
			{"RedlatchNodeDown", "", "", 6 * time.Minute},
		},
	},
}

func (a alert) labels() string {
	labels := fmt.Sprintf("alertname=%q", a.name)
	if a.lockType != "" {
		labels += fmt.Sprintf(", lock_type=%q", a.lockType)
	}
	if a.lockName != "" {
		labels += fmt.Sprintf(", lock_name=%q", a.lockName)
	}
	return "{" + labels + "}"
}

func TestAlertsMatchIncidents(t *testing.T) { testIncidents(t, (*service).useLeases, incidents) }

func TestAlertsMatchIncidentsWithOnlyOwnedLocks(t *testing.T) {
	testIncidents(t, (*service).useOwnedLocks, ownedIncidents)
}

func testIncidents(t *testing.T, setUp func(*service), incidents []incident) {
	promtool := findProgram(t, "promtool")
	for _, incident := range incidents {
		t.Run(incident.name, func(t *testing.T) {
			t.Parallel()
			end := cmp.Or(incident.duration, troubleTime) + recoveryTime

			everFired := check{
				at:    end,
				query: `group by (alertname, lock_type, lock_name) (count_over_time(ALERTS{alertstate="firing"}[1d]))`,
				want:  map[string]float64{},
			}
			checks := []check{
				everFired,
				{at: end, query: `ALERTS{alertstate="firing", severity="page"}`},
				{at: end, query: `count_over_time(ALERTS{alertname=~".*NodeDown", lock_node_address=""}[1d])`},
			}
			for _, a := range incident.want {
				everFired.want[a.labels()] = 1
				checks = append(checks, check{
					at:    a.within,
					query: fmt.Sprintf(`group(ALERTS%s and ALERTS{alertstate="firing"})`, a.labels()),
					want:  map[string]float64{"{}": 1},
				})
			}

			record(t, end, setUp, incident.start).verify(t, promtool, checks...)
		})
	}
}

func TestEachFailedReleaseFiresTheAlertOnce(t *testing.T) {
	promtool := findProgram(t, "promtool")
	t.Parallel()
	const gap, second = 4 * time.Minute, 21 * time.Minute

	recorded := record(t, second+time.Minute, (*service).useOwnedLocks, func(s *service) {
		time.AfterFunc(second, func() { s.failRelease("order/10") })
		s.failRelease("order/9")
	})
	for _, values := range recorded {
		if scrape := int((warmUp + gap) / scrapeInterval); scrape < len(values) {
			values[scrape] = "stale" // the scrape fails
		}
	}

	const alert = `ALERTS{alertname="RedlatchOwnedCallFailed", alertstate="firing"}`
	firing := map[string]float64{"{}": 1}
	recorded.verify(t, promtool,
		check{at: time.Minute, query: "group(" + alert + ")", want: firing},
		check{at: second - time.Minute, query: "count_over_time(" + alert + "[4m])"},
		check{at: second + time.Minute, query: "group(" + alert + ")", want: firing})
}

func readFile(t *testing.T, path string) string {
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
