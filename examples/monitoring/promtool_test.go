package monitoring

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const (
	rulesFile     = "../../contrib/redlatchotel/alerts.yml"
	dashboardFile = "../../contrib/redlatchotel/dashboard.json"

	scrapeInterval = 30 * time.Second
	warmUp         = 3 * time.Minute // how long the service runs before a test interferes
)

func findProgram(t *testing.T, name string) string {
	path, err := exec.LookPath(name)
	if err != nil && os.Getenv("CI") != "" {
		t.Fatal(err)
	}
	if err != nil {
		t.Skipf("this test needs %s, which comes with Prometheus: %v", name, err)
	}
	return path
}

// A recording has the value of each time series at each scrape, or "_" if it had none.
type recording map[string][]string

// record runs a service in virtual time and scrapes it. It calls setUp at the start and interfere after the
// warm-up, and then continues for the given duration.
func record(t *testing.T, duration time.Duration, setUp, interfere func(*service)) recording {
	r := recording{}
	synctest.Test(t, func(t *testing.T) {
		s := startService(t)
		setUp(s)
		time.AfterFunc(warmUp, func() { interfere(s) })

		for scrape := range int((warmUp+duration)/scrapeInterval) + 1 {
			for i, replica := range s.replicas {
				response := httptest.NewRecorder()
				replica.metrics.ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
				r.add(scrape, fmt.Sprintf(`job="shop",instance="shop-%d"`, i), response.Body.String())
			}
			time.Sleep(scrapeInterval)
		}
	})
	return r
}

func (r recording) add(scrape int, targetLabels, exposition string) {
	for line := range strings.Lines(exposition) {
		if !strings.HasPrefix(line, "lock_") {
			continue
		}
		series, value, _ := strings.Cut(strings.TrimSpace(line), "} ")
		series += "," + targetLabels + "}"
		for len(r[series]) < scrape {
			r[series] = append(r[series], "_")
		}
		r[series] = append(r[series], value)
	}
}

// A check is a query, and the samples that it must return at a given time after the warm-up.
type check struct {
	at    time.Duration
	query string
	want  map[string]float64 // by label set
}

// verify has Prometheus replay the recording with the unmodified rules, and evaluate the checks. Its "promtool
// test rules" uses the server's own engine, but does not have to wait for the minutes to pass.
func (r recording) verify(t *testing.T, promtool string, checks ...check) {
	t.Helper()
	type object = map[string]any

	var series, queries []object
	for name, values := range r {
		series = append(series, object{"series": name, "values": strings.Join(values, " ")})
	}
	for _, c := range checks {
		var samples []object
		for labels, value := range c.want {
			samples = append(samples, object{"labels": labels, "value": value})
		}
		at := warmUp + c.at
		queries = append(queries, object{"expr": c.query, "eval_time": at.String(), "exp_samples": samples})
	}

	rules, err := filepath.Abs(rulesFile)
	if err != nil {
		t.Fatal(err)
	}
	suite, err := json.Marshal(object{ // JSON is valid YAML
		"rule_files":          []string{rules},
		"evaluation_interval": scrapeInterval.String(),
		"tests": []object{
			{"interval": scrapeInterval.String(), "input_series": series, "promql_expr_test": queries},
		},
	})
	if err != nil {
		t.Fatal(err)
	}

	if out, err := exec.Command(promtool, "test", "rules", writeFile(t, suite)).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func writeFile(t *testing.T, content []byte) (path string) {
	path = filepath.Join(t.TempDir(), "config.yml")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
