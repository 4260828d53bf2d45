//go:build e2e

package monitoring

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// Prometheus and Alertmanager run with the guide's two files. Only addresses and waiting times are replaced.
func TestGuidesRoutePagesOrOpensATicket(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "prometheus")
	program := prereq.Program(t, "prometheus-alertmanager")

	var delivered sync.Map // has "/path AlertName"
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message struct{ GroupLabels struct{ Alertname string } }
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
			t.Errorf("Alertmanager's message to %s: %v", r.URL.Path, err)
		}
		delivered.Store(r.URL.Path+" "+message.GroupLabels.Alertname, true)
	}))
	t.Cleanup(receiver.Close)
	has := func(delivery string) bool {
		_, found := delivered.Load(delivery)
		return found
	}
	hurry := func(text string) string {
		return regexp.MustCompile(`\b(for|group_wait|\w+_interval): \d+[sm]`).ReplaceAllString(text, "$1: 1s")
	}

	routes := hurry(kit.RecipeBlock(t, "monitoring.md", "yaml", 1))
	routes = regexp.MustCompile(`https://(\w+)\.example\.com/\w*`).ReplaceAllString(routes, receiver.URL+"/$1")
	alertmanager := kit.Loopback(kit.FreePorts(t, 1)[0])
	if _, err := kit.NewGroup(t).Serve(t.Context(), proc.Spec{Name: "alertmanager", Path: program, Args: []string{
		"--config.file=" + kit.TempFile(t, "alertmanager.yml", routes), "--storage.path=" + t.TempDir(),
		"--web.listen-address=" + alertmanager, "--cluster.listen-address=",
	}}, alertmanager); err != nil {
		t.Fatal(err)
	}

	policy := kit.TempFile(t, "shop.yaml", kit.ShopPolicy)
	nodes := kit.StartCluster(t, 3, "--policy", policy).Nodes
	startPrometheus(t, strings.NewReplacer(
		"stint.rules.yaml", kit.TempFile(t, "rules.yaml", hurry(manual.Page(t, "docs/prometheus/stint.rules.yaml"))),
		"localhost:9093", alertmanager,
		"10.0.0.1:7073", nodes[0].Admin(), "10.0.0.2:7073", nodes[1].Admin(), "10.0.0.3:7073", nodes[2].Admin(),
	).Replace(hurry(kit.RecipeBlock(t, "monitoring.md", "yaml", 0))))

	kit.WriteFile(t, policy, "rules: [")
	kit.SendSIGHUP(t, nodes[0])
	nodes[2].Kill()
	kit.WaitFor(t, "a page for the dead node", func() bool { return has("/pager StintDown") })
	kit.WaitFor(t, "a ticket for the invalid policy", func() bool { return has("/tickets StintPolicyNotReloaded") })
	for _, wrong := range []string{"/tickets StintDown", "/pager StintPolicyNotReloaded"} {
		if has(wrong) {
			t.Errorf("Alertmanager has delivered %s, want each alert at one receiver", wrong)
		}
	}
}
