//go:build e2e

package monitoring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// A real Prometheus runs every query of the alert rules and of the Grafana dashboard against real
// nodes. All metrics in them exist, and no alert is due in a healthy cluster.
func TestPrometheusQueries(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "prometheus")
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy), "--data", t.TempDir())
	rules := manual.Page(t, "docs/prometheus/stint.rules.yaml")
	prometheus := prometheusFor(t, rules, time.Second, "", c.Nodes...)
	series := func(query string) (int, error) {
		found, err := prometheus.series(query)
		return len(found), err
	}
	kit.WaitFor(t, "Prometheus has asked the nodes a few times, and applied the rules", func() bool {
		kit.CheckAsUser(t, c.Nodes[0], "x", "/search")
		n, err := series(`instance_via:stint_checks:rate2m{via="holder"} > 0`)
		return err == nil && n > 0
	})

	var queries []string
	for _, panel := range grafanaPanels(t) {
		for _, target := range panel.Targets {
			query := strings.ReplaceAll(target.Expr, "$job", "stint")
			checkRanges(t, query)
			if n, err := series(query); err != nil || n == 0 {
				t.Errorf("panel query %s: %d series, %v; want at least one", query, n, err)
			}
			queries = append(queries, query)
		}
	}
	if len(queries) < 10 {
		t.Errorf("the dashboard has %d queries, want at least 10", len(queries))
	}
	declared := manual.Metrics(t)
	// Skip the names of recording rules.
	for _, name := range regexp.MustCompile(`[ (]stint_\w+`).FindAllString(rules+" "+strings.Join(queries, " "), -1) {
		// Some metrics appear late, so look them up in the source. It declares a histogram once.
		metric := strings.TrimSuffix(strings.TrimSuffix(name[1:], "_bucket"), "_count")
		if !slices.ContainsFunc(declared, func(m manual.Metric) bool { return m.Name == metric }) {
			t.Errorf("the rules or the dashboard use %s, which is no metric", name)
		}
	}
	var loaded struct {
		Groups []struct {
			Rules []struct {
				Name, State, Health, LastError string
			}
		}
	}
	kit.WaitFor(t, "all rules have run", func() bool {
		if prometheus.get("/api/v1/rules", &loaded) != nil || len(loaded.Groups) != 1 {
			return false
		}
		for _, r := range loaded.Groups[0].Rules {
			if r.Health == "unknown" {
				return false
			}
		}
		return true
	})
	for _, r := range loaded.Groups[0].Rules {
		if r.Health != "ok" || r.State == "firing" {
			t.Errorf("rule %s has health %s and state %s, want ok and not firing: %s", r.Name, r.Health, r.State, r.LastError)
		}
	}
}

// checkRanges fails unless each range of a query has two samples at Prometheus's default scrape
// interval. Grafana's $__rate_interval assumes a shorter one.
func checkRanges(t *testing.T, query string) {
	t.Helper()
	const defaultScrapeInterval = time.Minute
	for _, m := range regexp.MustCompile(`\[([^\]]*)\]`).FindAllStringSubmatch(query, -1) {
		if length, err := time.ParseDuration(m[1]); err != nil || length < 2*defaultScrapeInterval {
			t.Errorf("panel query %s has the range %s, want at least %v", query, m[1], 2*defaultScrapeInterval)
		}
	}
}

// prometheusAt is the address of a Prometheus that runs until the test is over.
type prometheusAt string

// prometheusFor starts a Prometheus that scrapes the nodes at this interval and evaluates the rules.
func prometheusFor(t *testing.T, rules string, every time.Duration, token string, nodes ...*proc.Node) prometheusAt {
	t.Helper()
	var targets []string
	for _, n := range nodes {
		targets = append(targets, n.Admin())
	}
	scheme, _, _ := strings.Cut(nodes[0].AdminURL(), ":")
	config := fmt.Sprintf(`
global: { scrape_interval: %s, scrape_timeout: %[1]s, evaluation_interval: %[1]s }
rule_files: ['%[2]s']
scrape_configs:
  - job_name: stint
    scheme: %[3]s
    tls_config: { insecure_skip_verify: true }
    authorization: { credentials: '%[4]s' }
    static_configs: [{ targets: ['%[5]s'] }]
`, every, kit.TempFile(t, "rules.yaml", rules), scheme, token, strings.Join(targets, "', '"))
	return startPrometheus(t, config)
}

func startPrometheus(t *testing.T, config string) prometheusAt {
	t.Helper()
	binary := prereq.Program(t, "prometheus")
	addr := kit.Loopback(kit.FreePorts(t, 1)[0])
	if _, err := kit.NewGroup(t).Start(proc.Spec{Name: "prometheus", Path: binary, Args: []string{
		"--config.file=" + kit.TempFile(t, "prometheus.yml", config), "--storage.tsdb.path=" + t.TempDir(), "--web.listen-address=" + addr}}); err != nil {
		t.Fatal(err)
	}
	return prometheusAt(addr)
}

// get decodes the data of an API response into to.
func (p prometheusAt) get(path string, to any) error {
	resp, err := http.Get("http://" + string(p) + path)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var a struct {
		Data  json.RawMessage
		Error string
	}
	if err := json.NewDecoder(resp.Body).Decode(&a); err != nil || a.Error != "" {
		return fmt.Errorf("status %d: %s, %v", resp.StatusCode, a.Error, err)
	}
	return json.Unmarshal(a.Data, to)
}

// series returns the labels of the series that a query returns.
func (p prometheusAt) series(query string) (labels []map[string]string, err error) {
	var found struct {
		Result []struct{ Metric map[string]string }
	}
	err = p.get("/api/v1/query?query="+url.QueryEscape(query), &found)
	for _, r := range found.Result {
		labels = append(labels, r.Metric)
	}
	return labels, err
}
