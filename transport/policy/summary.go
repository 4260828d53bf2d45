package policy

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/pattern"
	"github.com/stint-limiter/stint/transport/internal/engine/response"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// This file summarizes a policy as a table, because a valid file may still not do what its author
// intends.

// WriteCheck writes the output of `stint policy check` for one file: its errors and warnings and,
// if there are no errors, its summary and notes. p may be nil, as returned by [Parse].
func WriteCheck(w io.Writer, p *Policy, ps Problems) error {
	if p == nil {
		return ps.WriteText(w)
	}
	b := bufio.NewWriter(w)
	for i, warnings := 0, ps.Of(Warning); i < len(warnings); i++ {
		warnings[i].Text(b)
		if i+1 == len(warnings) {
			_ = b.WriteByte('\n')
		}
	}
	limits := 0
	for _, r := range p.rules {
		limits += len(r.limits)
	}
	fmt.Fprintf(b, "%s: ok: %s, %s", yamlfile.Printable(p.File), yamlfile.Plural(len(p.rules), "rule"), yamlfile.Plural(limits, "limit"))
	if s := ps.Counts(); s != "" {
		fmt.Fprintf(b, ", %s", s)
	}
	fmt.Fprintf(b, "\n\n%s", p.Summary())
	for i, n := range ps.Of(Note) {
		if i == 0 {
			_ = b.WriteByte('\n')
		}
		if n.Hint != "" {
			n.Message += " (" + n.Hint + ")"
		}
		fmt.Fprintf(b, "  note: %s\n", yamlfile.Printable(n.Message))
	}
	return b.Flush()
}

// Summary returns a human-readable table of the policy's rules, followed by a description of its
// responses.
func (p *Policy) Summary() string {
	rows := [][4]string{{"rule", "applies to", "counted by", "limits"}}
	if len(p.exempt) > 0 {
		rows = append(rows, rowsOf("", yamlfile.TextsOf(p.exempt, p.identity.ExemptionText), notCounted, "exempt")...)
	}
	for _, r := range p.rules {
		rows = append(rows, p.summaryRows(r)...)
	}
	var widths [3]int
	for _, row := range rows {
		for i := range widths {
			widths[i] = max(widths[i], utf8.RuneCountInString(row[i]))
		}
	}
	var b strings.Builder
	for _, row := range rows { // the gap after the patterns is wider, because they have spaces in them
		line := fmt.Sprintf("  %-*s  %-*s   %-*s  %s", widths[0], row[0], widths[1], row[1], widths[2], row[2], row[3])
		b.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	always := "no headers on other responses"
	if names, _ := response.Names(p.renderer.Headers); len(names) > 0 {
		always = "every response has " + strings.Join(names, ", ")
	}
	b.WriteByte('\n')
	if slices.ContainsFunc(p.rules, func(r *rule) bool { return !r.countsMessages() }) {
		fmt.Fprintf(&b, "  %s; %s\n", p.denialText(&p.denied), always)
	}
	if slices.ContainsFunc(p.rules, (*rule).countsMessages) {
		b.WriteString("  a denied message ends its stream, with close code 1008 or RESOURCE_EXHAUSTED\n")
	}
	for _, t := range p.tables {
		fmt.Fprintf(&b, "  %s\n", tableLine(t))
	}
	for _, i := range p.issuers() {
		fmt.Fprintf(&b, "  %s\n", issuerLine(i))
	}
	if p.quotaPage != "" {
		fmt.Fprintf(&b, "  GET %s returns the caller's usage and is not counted\n", p.quotaPage)
	}
	for _, r := range p.rules {
		if r.denied != nil && !r.countsMessages() {
			fmt.Fprintf(&b, "  %s: %s\n", r.name, p.denialText(r.denied))
		}
	}
	return b.String()
}

func (p *Policy) summaryRows(r *rule) [][4]string {
	var where []string
	switch {
	case len(r.descriptor) > 0:
		where = []string{yamlfile.Printable(r.descriptorText())}
	case r.otherwise:
		where = []string{"all other " + r.per.String() + "s"}
	case len(r.patterns) == 0:
		where = []string{"every " + r.per.String()}
	}
	where = append(where, yamlfile.TextsOf(r.patterns, func(p *pattern.Pattern) string { return yamlfile.Printable(p.Text) })...)
	for i := range r.when {
		word := "when "
		if i > 0 {
			word = "and "
		}
		where = append(where, "  "+word+p.identity.ConditionText(&r.when[i]))
	}
	where = append(where, yamlfile.TextsOf(r.exempt, func(e *callers.Exemption) string { return "  except " + p.identity.ExemptionText(e) })...)
	if r.unlimited {
		return rowsOf(r.name, where, notCounted, "unlimited: exempt from all rules")
	}
	keys := cmp.Or(yamlfile.Join(r.keys, ", else ", func(k *callers.Key) string { return p.identity.KeyText(*k) }), "descriptor")
	last := limitTexts(r.limits)
	if r.quota != nil {
		last = "from " + p.identity.Attributes[r.quota.from].Name + ", at most " + r.quota.atMost.Text + ", else " + last
	}
	if r.renewal != nil {
		last += "; renews on " + p.identity.Attributes[r.renewal.from].Name
	}
	for _, more := range []struct {
		is   bool
		text string
	}{
		{r.per == perMessage, "counts messages"},
		{len(r.distinct.Parts) > 0, "counts distinct values of " + p.identity.KeyText(r.distinct.Parts)},
		{r.cost.Text() != "" && !r.blocked, r.cost.Text()},
		{len(r.outcomes.Statuses) > 0, strings.TrimPrefix(r.outcomes.Explained(), "; ")},
		{r.fair != nil, p.fairText(r.fair)},
		{r.delay > 0, "queues for up to " + r.delay.String()},
		{r.shadow, "shadow: never denies"},
		{r.shared, "shared"},
		{r.regions == localRegion, "counts in each region apart"},
		{len(r.replaces) > 0, "replaces " + strings.Join(r.replaces, ", ")},
		{len(r.overrides) > 0, yamlfile.Plural(len(r.overrides), "override")},
		{r.mode == transport.Deny, "fails closed"},
	} {
		if more.is {
			last += "; " + more.text
		}
	}
	return rowsOf(r.name, where, keys, last)
}

// descriptorText returns a text such as `descriptor message_type=marketing, to_number`.
func (r *rule) descriptorText() string {
	return "descriptor " + yamlfile.Join(r.descriptor, ", ", (*callers.DescriptorPart).Text)
}

const notCounted = "not counted"

func rowsOf(name string, where []string, by, limits string) [][4]string {
	rows := [][4]string{{name, where[0], by, limits}}
	for _, w := range where[1:] {
		rows = append(rows, [4]string{"", w})
	}
	return rows
}

// denialText returns a text such as `429 with Retry-After and 116 bytes of application/json`.
func (p *Policy) denialText(d *response.Denied) string {
	with, without := response.Names(d.Headers)
	with = slices.DeleteFunc(with, func(name string) bool { return strings.EqualFold(name, "Content-Type") })
	s := fmt.Sprintf("%d with ", d.Status)
	if len(with) > 0 {
		s += strings.Join(with, ", ") + " and "
	}
	s += d.BodyText()
	if len(without) > 0 {
		s += ", without " + strings.Join(without, ", ")
	}
	if len(d.Cors) > 0 {
		s += "; CORS allows " + d.CorsText()
	}
	if len(d.Accept) > 0 {
		s += "; another for callers that prefer " + yamlfile.Join(d.Accept, " or ", func(a *response.Alternative) string { return a.Type })
	}
	return s
}
