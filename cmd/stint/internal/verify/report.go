package verify

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/cmd/stint/internal/show"
)

// A report is the output of --json.
type report struct {
	// Cluster has what was known before any request.
	Cluster []result    `json:"cluster,omitempty"`
	URLs    []urlReport `json:"urls"`
	// NotTried has the rules that have counted no request, as POLICY/RULE.
	NotTried []string `json:"not_tried"`

	outage error // of the first URL whose application is down
}

type urlReport struct {
	Method string `json:"method"`
	URL    string `json:"url"`
	// Status is that of the first response, or 0 if no request was sent.
	Status  int      `json:"status,omitempty"`
	Results []result `json:"results"`
}

type result struct {
	Check  string `json:"check"`
	Status status `json:"status"`
	Text   string `json:"text"`
	Fix    string `json:"fix,omitempty"`
}

type status string

const (
	passed status = "ok"
	failed status = "fail"
	// noted is for what is a mistake in some setups, and intended in others.
	noted status = "note"
	// unknown is for what the command could not see.
	unknown status = "unknown"
	// skipped is for what this request cannot show in a correct setup either.
	skipped status = "skipped"
)

var labels = map[status]string{passed: "ok", failed: "FAIL", noted: "note", unknown: "?", skipped: "skip"}

func (r *result) write(w io.Writer) {
	fmt.Fprintf(w, "  %-4s  %s\n", labels[r.Status], show.Visible(r.Text))
	if r.Fix != "" {
		fmt.Fprintf(w, "        %s\n", show.Visible(r.Fix))
	}
}

func (r *report) count(of status) (n uint64) {
	all := slices.Clone(r.Cluster)
	for _, u := range r.URLs {
		all = append(all, u.Results...)
	}
	for _, result := range all {
		if result.Status == of {
			n++
		}
	}
	return n
}

func (r *report) writeSummary(w io.Writer) {
	if len(r.NotTried) > 0 {
		fmt.Fprintf(w, "Not tried: %s. Give a URL and headers for each.\n", theRules(r.NotTried))
	}
	summary := "Found " + show.Plural(r.count(failed), "mistake") + "."
	if n := r.count(unknown); n > 0 {
		summary += " Could not tell in " + show.Plural(n, "case") + "."
	}
	if n := r.count(noted); n > 0 {
		summary += " Made " + show.Plural(n, "note") + "."
	}
	if n := len(r.NotTried); n > 0 {
		summary += " Did not try " + show.Plural(uint64(n), "rule") + "."
	}
	fmt.Fprintln(w, summary)
}

// theRules returns "the rule a" or "the rules a, b".
func theRules(names []string) string {
	return "the rule" + show.If(len(names) > 1, "s") + " " + strings.Join(names, ", ")
}
