package monitoring

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

// panelQueries returns the queries of each panel by its title, with Grafana's variables filled in.
func panelQueries(t *testing.T) map[string][]string {
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(readFile(t, dashboardFile)), &dashboard); err != nil {
		t.Fatal(err)
	}

	variables := strings.NewReplacer("$__rate_interval", "2m", "$job", "shop")
	queries := map[string][]string{}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			queries[panel.Title] = append(queries[panel.Title], variables.Replace(target.Expr))
		}
	}
	return queries
}

func TestDashboardListsEveryKindOfJob(t *testing.T) {
	promtool := findProgram(t, "promtool")
	t.Parallel()

	quoted := regexp.MustCompile(`"label_values\((.*), job\)"`).FindStringSubmatch(readFile(t, dashboardFile))[1]
	selector := strings.ReplaceAll(quoted, `\"`, `"`)
	hasJob := check{query: "group by (job) (" + selector + ")", want: map[string]float64{`{job="shop"}`: 1}}

	for _, setUp := range []func(*service){(*service).useLeases, (*service).useOwnedLocks} {
		record(t, 0, setUp, func(*service) {}).verify(t, promtool, hasJob)
	}
}

func TestPanelsShowWhatHappened(t *testing.T) {
	promtool := findProgram(t, "promtool")
	const healthy, trouble = 3 * time.Minute, 5 * time.Minute

	recorded := record(t, trouble, (*service).useLeases, func(s *service) {
		s.startHolding(s.mutex(0, "order/9"), time.Hour)
		s.startHolding(s.mutex(1, "order/9"), orderTime)
		s.every(10*time.Second, func() { s.replicas[0].locks.OwnedLock("order/gone").Renew(s.ctx, "cart", time.Minute) })

		time.Sleep(healthy + 2*time.Second)
		for _, node := range s.nodes {
			node.Hang()
		}
		time.Sleep(23 * time.Second) // the leader's next extension is 15 s late
		for _, node := range s.nodes {
			node.Recover()
		}

		s.startHolding(s.mutex(0, "order/10"), time.Second)
		s.failNodes(time.Hour, 1, 2)
	})

	const p50, p99 = 0, 1
	readings := []struct {
		at           time.Duration
		panel        string
		query        int
		label, value string // selects one line of the panel
		low, high    float64
	}{
		// The pool's long waits must not hide that orders are acquired at once.
		{healthy, "Time to acquire", p99, "lock_name", "order", 0, 0.001},
		{healthy, "Time to acquire", p50, "lock_name", "pool", 10, 20},
		{healthy, "Time held", p99, "lock_name", "order", 0.9, 1.1},
		{healthy, "Time held", p50, "lock_name", "pool", 16, 24},
		{healthy, "Waiting calls", 0, "lock_name", "order", 1, 1},
		{healthy, "Leases held", 0, "lock_name", "leader", 1, 1},
		{healthy, "Oldest lease", 0, "lock_name", "order", 179, 181},
		{healthy, "Longest stall", 0, "lock_name", "order", 179, 181},
		{healthy, "Extension headroom", 0, "lock_name", "leader", 0.64, 0.68},
		{healthy, "Calls on owned locks", 0, "lock_operation", "renew", 0.09, 0.11},
		{healthy, "Calls on owned locks", 0, "lock_outcome", "missing", 0.09, 0.11},

		{trouble, "Extension headroom", 0, "lock_name", "leader", 0.1, 0.2},
		{trouble, "Failed calls", 0, "lock_outcome", "outage", 0.05, 5},
		{trouble, "Lost leases and failed releases", 0, "lock_loss_reason", "deadline", 2, 6},
		{trouble, "Lost leases and failed releases", 1, "lock_loss_reason", "", 1, 4},
		{trouble, "Nodes down", 0, "lock_node_index", "2", 2, 2},
		{trouble, "Nodes down", 0, "lock_node_address", "redis-2:6379", 2, 2},
	}

	queries := panelQueries(t)
	var checks []check
	for _, r := range readings {
		line := fmt.Sprintf(`sum(%s and on (%s) label_replace(vector(1), %[2]q, %q, "", ""))`,
			queries[r.panel][r.query], r.label, r.value)
		distanceFromRange := fmt.Sprintf("%s - clamp(%[1]s, %v, %v)", line, r.low, r.high)
		checks = append(checks, check{r.at, distanceFromRange, map[string]float64{"{}": 0}})
	}
	recorded.verify(t, promtool, checks...)
}
