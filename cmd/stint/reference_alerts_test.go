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
	"{{ $labels.instance }}", "a node", "{{ $labels.issuer }}", "an issuer", "{{ $labels.door }}", "an integration",
	"the table {{ $labels.table }}", "a table", " ({{ $labels.cause }})", "")

// alertTables has the alerts of Prometheus, by severity. Each must have a fault that tests it.
// A ticket has no meaning in its row, because its notification and its cause both give it.
func alertTables(t *testing.T) (pages, tickets string) {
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
	var pageRows, ticketRows []string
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
		delay := "none"
		if rule.For > 0 {
			delay = shortDuration(rule.For)
		}
		switch rule.Labels.Severity {
		case "page":
			meaning := asSentence(labelsInWords.Replace(rule.Annotations.Summary))
			if strings.Contains(meaning, "{{") {
				t.Errorf("the meaning of %s is %q, want words in place of each label", rule.Alert, meaning)
			}
			pageRows = append(pageRows, fmt.Sprintf("| `%s` | %s | %s | %s |", rule.Alert, delay, meaning, causesOf(rule.Alert)))
		case "ticket":
			ticketRows = append(ticketRows, fmt.Sprintf("| `%s` | %s | %s |", rule.Alert, delay, causesOf(rule.Alert)))
		default:
			t.Errorf("%s has the severity %q, want page or ticket, which the guide's route knows", rule.Alert, rule.Labels.Severity)
		}
	}
	slices.Sort(pageRows)
	slices.Sort(ticketRows)
	return manualTable("alert | delay | meaning | cause", pageRows), manualTable("alert | delay | cause", ticketRows)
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
