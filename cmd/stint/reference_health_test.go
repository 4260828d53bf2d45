package main

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/health"
)

// codeInAdvice matches commands and policy keys.
var codeInAdvice = regexp.MustCompile(`stint ((table|override|shadow|notify|region|policy) )?\w+|[a-z]+_[a-z_.]+[a-z]`)

// procedures has the headings in docs/reference/health.md for the causes whose remedy does not fit in a row.
var procedures = map[*health.Cause]string{
	health.LostCounters: "Counters were lost",
	health.UnreadFiles:  "Files are unread",
	health.SetAside:     "Files were set aside",
	health.OtherCluster: "There are two clusters",
	health.Refused:      "Checks are refused",
	health.ShortOfCPU:   "Nodes stall",
	health.Clock:        "Clocks",
}

// causesTable has the causes of one severity.
func causesTable(severity health.Severity) string {
	var rows []string
	for _, c := range health.Causes() {
		if c.Severity == severity {
			rows = append(rows, fmt.Sprintf("| `%s` | %s%s |", c.Name, describeCause(c), longStayOf(c)))
		}
	}
	return manualTable("cause | meaning and remedy", rows)
}

func describeCause(c *health.Cause) string {
	advice := c.Advice
	if heading, found := procedures[c]; found {
		advice = fmt.Sprintf("See [what to do](#%s).", anchorOf(heading))
	}
	return codeInAdvice.ReplaceAllString(links(inCell(asSentence(c.Summary)+" "+advice)), "`$0`")
}

func asSentence(text string) string { return strings.ToUpper(text[:1]) + text[1:] + "." }

func shortDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", " h", "m0s", " min", "s", " s").Replace(d.String())
}

// longStayOf returns a sentence for a warning that outlasts its cause by more than the page says of all warnings.
func longStayOf(c *health.Cause) string {
	const usualStay = 15 * time.Minute
	if c.ClearsAfter <= usualStay {
		return ""
	}
	return " The warning stays for " + shortDuration(c.ClearsAfter) + "."
}
