package monitoring

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// The other tests replay recordings. This one shows that a Prometheus server that scrapes the service itself sees
// the same names and labels.
func TestPrometheusServerNoticesFailedNode(t *testing.T) {
	prometheus := findProgram(t, "prometheus")
	t.Parallel()

	s := startService(t)
	s.useLeases()
	var targets []string
	for _, replica := range s.replicas {
		server := httptest.NewServer(replica.metrics)
		t.Cleanup(server.Close)
		targets = append(targets, server.Listener.Addr().String())
	}
	addr := startPrometheus(t, prometheus, targets)

	awaitResult(t, addr, `lock:contended{lock_name="pool"}`)
	awaitResult(t, addr, `lock_client_waiting{lock_election="true"} == 1`)
	if results, err := query(addr, "ALERTS"); results > 0 || err != nil {
		t.Errorf("the healthy service has %d alerts (error: %v)", results, err)
	}

	s.reportGracePeriod()
	s.renewMissingLock()
	awaitResult(t, addr, `ALERTS{alertname="RedlatchOwnedCallFailed", alertstate="firing"}`)
	awaitResult(t, addr, panelQueries(t)["Calls on owned locks"][0])

	s.nodes[0].Fail(nil)
	defer s.nodes[0].Recover()
	awaitResult(t, addr, `ALERTS{alertname="RedlatchSemaphoreNodeDown"}`) // it is pending, and would fire in a minute
}

func startPrometheus(t *testing.T, path string, targets []string) (addr string) {
	rules, err := filepath.Abs(rulesFile)
	if err != nil {
		t.Fatal(err)
	}
	config := fmt.Appendf(nil, `
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: shop, static_configs: [{targets: [%q, %q]}]}]
`, rules, targets[0], targets[1])

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr = listener.Addr().String()
	listener.Close()

	cmd := exec.CommandContext(t.Context(), path, "--config.file", writeFile(t, config),
		"--storage.tsdb.path", t.TempDir(), "--web.listen-address", addr, "--log.level", "error")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	return addr
}

// awaitResult waits until expr has a result.
func awaitResult(t *testing.T, addr, expr string) {
	t.Helper()
	deadline := time.Now().Add(90 * time.Second)
	for {
		results, err := query(addr, expr)
		if results > 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s has no result (error: %v)", expr, err)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func query(addr, expr string) (results int, err error) {
	response, err := http.Get("http://" + addr + "/api/v1/query?query=" + url.QueryEscape(expr))
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("status %s", response.Status)
	}

	var reply struct{ Data struct{ Result []any } }
	err = json.NewDecoder(response.Body).Decode(&reply)
	return len(reply.Data.Result), err
}
