package deployments_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	client "github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/contrib/otel"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/observe"
	"github.com/redlatch/redlatch/tests/testkit/clients"
)

// What module otel has for Grafana and Prometheus.
const (
	dashboard = "../../../otel/dashboard.json"
	alerts    = "../../../otel/alerts.yml"
)

// measured is what docs/running.md shows: an observer whose metrics mux serves to Prometheus.
func measured(mux *http.ServeMux) (func(observe.Event), error) {
	registry := client.NewRegistry()
	exporter, err := prometheus.New(prometheus.WithRegisterer(registry))
	if err != nil {
		return nil, err
	}
	mux.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return otel.New(&otel.Options{
		MeterProvider: metric.NewMeterProvider(metric.WithReader(exporter)),
		LockName: func(name string) string { // each value makes series of its own: "order" for "order/4711"
			kind, _, _ := strings.Cut(name, "/")
			return kind
		},
	})
}

// Each query of the dashboard returns data, and each alert goes off. Prometheus scrapes a program whose locks are waited for
// and lost, which cannot reach one of its servers, and in which a holder hangs.
func TestQueries(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(dashboard)
	if err != nil {
		t.Fatal(err)
	}
	var shown struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &shown); err != nil {
		t.Fatal(err)
	}

	mux := http.NewServeMux()
	observer, err := measured(mux)
	if err != nil {
		t.Fatal(err)
	}
	scraped := httptest.NewServer(mux)
	defer scraped.Close()
	server := scraping(t, scraped.Listener.Addr())
	servers := redistest.Start(t, 3, nil)
	locks, away := watched(t, observer, redistest.Addrs(servers)...), watched(t, observer, "127.0.0.1:1")
	await(t, server, "up == 1") // it scrapes
	hangs := take(t, locks, "hangs")
	waits := clients.Wait(t, locks.Mutex("hangs").Lock)
	for range 2 { // a rate needs a change
		live(t, locks, servers)
		if _, err := away.Mutex("m").TryLock(t.Context()); err == nil {
			t.Error("acquired from a server that is not there")
		}
	}
	queries := 0
	for _, panel := range shown.Panels {
		for _, target := range panel.Targets {
			query := strings.NewReplacer("$__rate_interval", "5m", "$job", ".+").Replace(target.Expr)
			t.Logf("%s: %s\n\t%s", panel.Title, query, await(t, server, query))
			queries++
		}
	}
	rules, err := os.ReadFile(alerts)
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(string(rules), -1)
	for _, name := range names {
		t.Log(await(t, server, fmt.Sprintf("ALERTS{alertname=%q}", name[1])))
	}
	if queries < 8 || len(names) < 4 {
		t.Errorf("%d queries and %d alerts were found, more were expected", queries, len(names))
	}
	if err := hangs.Release(t.Context()); err != nil {
		t.Error(err)
	}
	lease, err := waits.Result()
	if err != nil {
		t.Fatal(err)
	}
	clients.Release(t, lease)
}

// watched returns a provider with an observer.
func watched(t *testing.T, observer func(observe.Event), addrs ...string) *redlatch.Provider {
	t.Helper()
	var nodes []core.Scripter
	for _, addr := range addrs {
		nodes = append(nodes, goredis.New(direct(t, addr)))
	}
	locks, err := redlatch.New(&redlatch.Options{Expiry: 3 * time.Second, Observer: observer}, nodes...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = locks.Close() })
	return locks
}

// live takes a lock twice at a time, for longer than a cadence, and loses it.
func live(t *testing.T, locks *redlatch.Provider, servers []*redistest.Server) {
	t.Helper()
	first := take(t, locks, "m")
	time.AfterFunc(1500*time.Millisecond, func() {
		if err := first.Release(t.Context()); err != nil {
			t.Error(err)
		}
	})
	second := take(t, locks, "m") // when the first one has released
	for _, s := range servers {
		if err := direct(t, s.Addr()).Del(t.Context(), "m").Err(); err != nil {
			t.Fatal(err)
		}
	}
	<-second.Lost()
}

// await returns what a query has, as soon as that is something.
func await(t *testing.T, server, query string) string {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if got := ask(t, server, query); got != "" {
			return got
		}
	}
	t.Fatalf("no data for 20 s: %s", query)
	return ""
}

// scraping starts a Prometheus that scrapes an address five times a second, and returns its own.
func scraping(t *testing.T, addr net.Addr) string {
	t.Helper()
	path, err := exec.LookPath("prometheus")
	if err != nil {
		redistest.LeaveOut(t, "needs prometheus, for the queries of otel/dashboard.json: %v", err)
	}
	dir := t.TempDir()
	rules, err := filepath.Abs(alerts)
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Sprintf("global: {scrape_interval: 200ms, evaluation_interval: 200ms}\nrule_files: [%q]\n"+
		"scrape_configs: [{job_name: test, static_configs: [{targets: ['%v']}]}]\n", rules, addr)
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	own := free.Addr().String()
	free.Close()
	cmd := exec.Command(path, "--config.file", filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path", filepath.Join(dir, "data"),
		"--web.listen-address", own, "--log.level", "error")
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return own
}

// ask returns the first value that a query has; "": none, or no answer yet.
func ask(t *testing.T, server, query string) string {
	t.Helper()
	response, err := http.Get("http://" + server + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusServiceUnavailable { // it has only just begun
		return ""
	}
	var reply struct {
		Error string
		Data  struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
	}
	if err := json.NewDecoder(response.Body).Decode(&reply); err != nil || reply.Error != "" {
		t.Errorf("%s: %v %s", query, err, reply.Error)
	}
	for _, r := range reply.Data.Result {
		if r.Value[1] != "NaN" {
			return fmt.Sprint(r.Metric, " ", r.Value[1])
		}
	}
	return ""
}
