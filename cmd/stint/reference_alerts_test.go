package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/health"
)

// labelsInWords replaces the labels in the summary of an alert.
var labelsInWords = strings.NewReplacer(
	"{{ $labels.instance }}", "a node", "{{ $labels.issuer }}", "an issuer", "policy {{ $labels.policy }}", "a policy",
	"{{ $labels.door }}", "an integration", "their {{ $labels.cause }}", "a bad token, policy name or request",
	"the table {{ $labels.table }}", "a table", " ({{ $labels.cause }})", "")

// alertsTable has the alerts of Prometheus. Each must have a fault that tests it.
func alertsTable(t *testing.T) string {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				For         time.Duration
				Labels      struct{ Severity string }
				Annotations struct{ Summary string }
			}
		}
	}
	if err := yaml.Unmarshal([]byte(manual.Page(t, "docs/prometheus/stint.rules.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	var rows []string
	for _, rule := range file.Groups[0].Rules {
		if rule.Alert == "" { // a recording rule
			continue
		}
		tested := false
		for _, f := range manual.AlertFaults {
			tested = tested || slices.Contains(strings.Fields(f.Alerts), rule.Alert)
		}
		if !tested {
			t.Errorf("no fault is known for %s", rule.Alert)
		}
		if severity := rule.Labels.Severity; severity != "page" && severity != "ticket" {
			t.Errorf("%s has the severity %q, want page or ticket, which the guide's route knows", rule.Alert, severity)
		}
		delay := "none"
		if rule.For > 0 {
			delay = shortDuration(rule.For)
		}
		meaning := asSentence(labelsInWords.Replace(rule.Annotations.Summary))
		row := fmt.Sprintf("| `%s` | %s | %s | %s | %s |", rule.Alert, rule.Labels.Severity, delay, meaning, causesOf(rule.Alert))
		if strings.Contains(row, "{{") {
			t.Errorf("the row of %s is %q, want words in place of each label", rule.Alert, row)
		}
		rows = append(rows, row)
	}
	slices.Sort(rows)
	return manualTable("alert | severity | delay | meaning | cause", rows)
}

// causesOf returns the cell that leads from an alert to its remedy.
func causesOf(alert string) string {
	if strings.HasPrefix(alert, "StintHealth") {
		return "in its label `cause`"
	}
	var causes []string
	for _, c := range health.Causes() {
		if slices.Contains(c.Alerts, alert) {
			causes = append(causes, fmt.Sprintf("[`%s`](health.md#%s)", c, anchorOf(cmp.Or(procedures[c], "Causes"))))
		}
	}
	return cmp.Or(strings.Join(causes, ", "), "[none](#alerts-without-a-health-warning)")
}
