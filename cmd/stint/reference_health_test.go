package main

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/health"
)

var commandInAdvice = regexp.MustCompile(`stint ((table|override|shadow|notify|region|policy) )?\w+`)

// warningsTable has the causes that can be ongoing.
func warningsTable() string {
	var rows []string
	for _, c := range health.Causes() {
		if c.Severity != health.Past {
			rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s | `%s` |", c.Name, c.Severity, describeCause(c), timingOf(c), strings.Join(c.Alerts, "`, `")))
		}
	}
	return manualTable("cause | level | meaning and remedy | timing | alerts", rows)
}

func pastEventsTable() string {
	var rows []string
	for _, c := range health.Causes() {
		if c.Severity == health.Past {
			rows = append(rows, fmt.Sprintf("| `%s` | %s |", c.Name, describeCause(c)))
		}
	}
	return manualTable("cause | meaning and remedy", rows)
}

func describeCause(c *health.Cause) string {
	text := strings.ToUpper(c.Summary[:1]) + c.Summary[1:] + ". " + c.Advice
	return commandInAdvice.ReplaceAllString(links(inCell(text)), "`$0`")
}

func shortDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", " h", "m0s", " min", "s", " s").Replace(d.String())
}

func timingOf(c *health.Cause) string {
	var parts []string
	if c.After > 0 {
		parts = append(parts, "after "+shortDuration(c.After))
	}
	if c.ClearsAfter > 0 {
		parts = append(parts, "stays "+shortDuration(c.ClearsAfter))
	}
	return strings.Join(parts, ", ")
}
