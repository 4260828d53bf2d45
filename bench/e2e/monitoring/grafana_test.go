//go:build e2e

package monitoring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
)

type grafanaPanel struct {
	Type, Title string
	Targets     []struct {
		Expr    string
		Instant bool
	}
	FieldConfig struct {
		Defaults struct {
			Thresholds *struct {
				Steps []struct {
					Color string
					Value float64
				}
			}
			Custom struct{ Stacking struct{ Mode string } }
		}
	}
}

// query returns the panel's first query, for the job stint.
func (p grafanaPanel) query() string {
	return "(" + strings.ReplaceAll(p.Targets[0].Expr, "$job", "stint") + ")"
}

// colorAt returns the color of a stat panel, or "" if it has no data.
func (p grafanaPanel) colorAt(prometheus prometheusAt) (color string) {
	for _, step := range p.FieldConfig.Defaults.Thresholds.Steps {
		if found, _ := prometheus.series(fmt.Sprint(p.query(), " >= ", step.Value)); len(found) > 0 {
			color = step.Color
		}
	}
	return color
}

func grafanaPanelNamed(t *testing.T, title string) grafanaPanel {
	panels := grafanaPanels(t)
	return panels[slices.IndexFunc(panels, func(p grafanaPanel) bool { return p.Title == title })]
}

func grafanaPanels(t *testing.T) []grafanaPanel {
	var dashboard struct{ Panels []grafanaPanel }
	if err := json.Unmarshal([]byte(manual.Page(t, "docs/prometheus/grafana.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	return dashboard.Panels
}

// By default, Grafana shows the last value of the whole time range, and turns red at 80 of any unit.
func TestStatPanelsShowThePresentInTheirOwnColors(t *testing.T) {
	for _, p := range grafanaPanels(t) {
		if p.Type == "stat" && (!p.Targets[0].Instant || p.FieldConfig.Defaults.Thresholds == nil) {
			t.Errorf("the panel %q is %+v, want an instant query and thresholds", p.Title, p)
		}
	}
}

func TestPanelsShowLimitsInCodeAndDeadNodes(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "prometheus")
	n := kit.StartCluster(t, 1).Nodes[0]
	prometheus := prometheusFor(t, manual.Page(t, "docs/prometheus/stint.rules.yaml"), time.Second, "", n)
	shows := func(title, condition string) []map[string]string {
		found, _ := prometheus.series(grafanaPanelNamed(t, title).query() + " " + condition)
		return found
	}
	limiter, err := client.New(client.Config{Addrs: []string{n.Checks()}})
	if err != nil {
		t.Fatal(err)
	}
	defer limiter.Close()
	app := middleware.Limit(limiter, "login", "1/1h")(http.NotFoundHandler())
	kit.WaitFor(t, "denials of the limit in code", func() bool {
		app.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/login", nil))
		return slices.ContainsFunc(shows("Requests by rule", "> 0"), func(labels map[string]string) bool {
			return labels["rule"] == "login" && labels["result"] == "denied"
		})
	})
	n.Kill()
	kit.WaitFor(t, "0 ready nodes", func() bool { return len(shows("Ready nodes", "== 0")) == 1 })
}

func TestPanelsAddUpAndShowAMissingNode(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "prometheus")
	nodes := kit.StartCluster(t, 3, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy)).Nodes
	rules := manual.Page(t, "docs/prometheus/stint.rules.yaml")
	prometheus := prometheusFor(t, rules, time.Second, "", nodes...)
	// In Kubernetes, a deleted pod is no longer a target.
	lacksTarget := prometheusFor(t, rules, time.Second, "", nodes[:2]...)

	totals := map[string]string{"Partitions held": "4093", "Decisions by source": grafanaPanelNamed(t, "Checks per second").query()}
	for _, p := range grafanaPanels(t) {
		if p.FieldConfig.Defaults.Custom.Stacking.Mode != "normal" {
			continue
		}
		total, isKnown := totals[p.Title]
		if !isKnown {
			t.Fatalf("the panel %q is stacked, want that only where the sum has a meaning", p.Title)
		}
		kit.WaitFor(t, p.Title+" adds up to "+total, func() bool {
			kit.CheckAsUser(t, nodes[0], "x", "/search")
			found, _ := prometheus.series("abs(sum" + p.query() + " / " + total + " - 1) < 0.001")
			return len(found) == 1
		})
	}

	ready := grafanaPanelNamed(t, "Ready nodes")
	kit.WaitFor(t, "green with all nodes", func() bool { return ready.colorAt(prometheus) == "green" })
	kit.WaitFor(t, "orange without a target", func() bool { return ready.colorAt(lacksTarget) == "orange" })
	nodes[2].Kill()
	kit.WaitFor(t, "orange with two of three nodes", func() bool { return ready.colorAt(prometheus) == "orange" })
	nodes[1].Kill()
	kit.WaitFor(t, "red with one of three nodes", func() bool { return ready.colorAt(prometheus) == "red" })
}
