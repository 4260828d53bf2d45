// Package summary writes what `stint policy check` prints for a valid policy: a table of its rules, its responses, and the
// defaults in effect. A valid file may still not do what its author intends.
package summary

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/closedroutes"
	"github.com/stint-limiter/stint/transport/policy/jwt/jwks"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// WriteCheck writes the output of `stint policy check` for one file: its errors and warnings and,
// if there are no errors, its summary. p may be nil, as returned by [policy.Parse].
func WriteCheck(w io.Writer, p *policy.Policy, ps yamlfile.Problems) error {
	if p == nil {
		return ps.WriteText(w)
	}
	b := bufio.NewWriter(w)
	for i := range ps {
		ps[i].Text(b)
	}
	if len(ps) > 0 {
		_ = b.WriteByte('\n')
	}
	limits := 0
	for _, r := range p.Spec().Rules {
		limits += len(r.Limits)
	}
	fmt.Fprintf(b, "%s: ok: %s, %s", yamlfile.Printable(p.File), yamlfile.Plural(len(p.Spec().Rules), "rule"), yamlfile.Plural(limits, "limit"))
	if s := ps.Counts(); s != "" {
		fmt.Fprintf(b, ", %s", s)
	}
	fmt.Fprintf(b, "\n\n%s", Of(p))
	return b.Flush()
}

// Of returns a human-readable table of the policy's rules, followed by a description of its
// responses.
func Of(p *policy.Policy) string {
	rows := [][4]string{{"rule", "applies to", "counted by", "limits"}}
	if len(p.Exempt()) > 0 {
		rows = append(rows, rowsOf("", yamlfile.TextsOf(p.Exempt(), p.Identity().ExemptionText), notCounted, "exempt")...)
	}
	for _, r := range p.Spec().Rules {
		rows = append(rows, rowsOfRule(p, r)...)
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
	if names, _ := response.Names(p.Renderer().Headers); len(names) > 0 {
		always = "every response has " + strings.Join(names, ", ")
	}
	b.WriteByte('\n')
	if slices.ContainsFunc(p.Spec().Rules, func(r *spec.Rule) bool { return !r.CountsMessages() }) {
		fmt.Fprintf(&b, "  %s; %s\n", denialText(p.Denied()), always)
	}
	if slices.ContainsFunc(p.Spec().Rules, (*spec.Rule).CountsMessages) {
		b.WriteString("  a denied message ends its stream, with close code 1008 or RESOURCE_EXHAUSTED\n")
	}
	for _, line := range defaultsInEffect(p.Spec()) {
		fmt.Fprintf(&b, "  %s\n", line)
	}
	for _, t := range p.TableInfos() {
		fmt.Fprintf(&b, "  %s\n", p.TableLine(t))
	}
	for _, i := range p.Issuers() {
		fmt.Fprintf(&b, "  %s\n", issuerLine(i))
	}
	if p.QuotaPath() != "" {
		fmt.Fprintf(&b, "  GET %s returns the caller's usage and is not counted\n", p.QuotaPath())
	}
	for _, r := range p.Spec().Rules {
		if r.Denied != nil && !r.CountsMessages() {
			fmt.Fprintf(&b, "  %s: %s\n", r.Name, denialText(r.Denied))
		}
	}
	return b.String()
}

func rowsOfRule(p *policy.Policy, r *spec.Rule) [][4]string {
	var where []string
	switch {
	case len(r.Descriptor) > 0:
		where = []string{yamlfile.Printable(r.DescriptorText())}
	case r.Otherwise:
		where = []string{"all other " + r.Per.String() + "s"}
	case len(r.Patterns) == 0:
		where = []string{"every " + r.Per.String()}
	}
	where = append(where, yamlfile.TextsOf(r.Patterns, func(p *pattern.Pattern) string { return yamlfile.Printable(p.Text) })...)
	for i := range r.When {
		word := "when "
		if i > 0 {
			word = "and "
		}
		where = append(where, "  "+word+p.Identity().ConditionText(&r.When[i]))
	}
	where = append(where, yamlfile.TextsOf(r.Exempt, func(e *callers.Exemption) string {
		return "  except " + cmp.Or(e.Rule, p.Identity().ExemptionText(e))
	})...)
	if slices.ContainsFunc(p.UnlimitedPlans(), func(e callers.Exemption) bool { return e.Rule == r.Name }) {
		return rowsOf(r.Name, where, notCounted, "unlimited: exempt from the rules that say \"except "+r.Name+"\"")
	}
	if r.Unlimited && len(r.Descriptor) > 0 {
		return rowsOf(r.Name, where, notCounted, "unlimited; the call's other descriptors still count")
	}
	if r.Unlimited && r.Otherwise {
		return rowsOf(r.Name, where, notCounted, "unlimited: exempt from other rules with match: otherwise")
	}
	if r.Unlimited {
		return rowsOf(r.Name, where, notCounted, "unlimited: exempt from all rules")
	}
	keys := cmp.Or(yamlfile.Join(r.Keys, ", else ", func(k *callers.Key) string { return p.Identity().KeyText(*k) }), "descriptor")
	last := spec.LimitTexts(r.Limits)
	if r.Quota != nil {
		last = "from " + p.Identity().Attributes[r.Quota.From].Name + ", at most " + r.Quota.AtMost.Text + ", else " + last
	}
	if r.Renewal != nil {
		last += "; renews on " + p.Identity().Attributes[r.Renewal.From].Name
	}
	for _, more := range []struct {
		is   bool
		text string
	}{
		{r.Per == spec.PerMessage, "counts messages"},
		{len(r.Distinct.Parts) > 0, "counts distinct values of " + p.Identity().KeyText(r.Distinct.Parts)},
		{r.Cost.Text() != "" && !r.Blocked, r.Cost.Text()},
		{len(r.Outcomes.Statuses) > 0, strings.TrimPrefix(r.Outcomes.Explained(), "; ")},
		{r.Fair != nil, p.FairText(r.Fair)},
		{r.Delay > 0, "queues for up to " + r.Delay.String()},
		{r.OnDisconnect == spec.WaitOnDisconnect, spec.DisconnectText},
		{r.Shadow, "shadow: never denies"},
		{r.Shared, "shared"},
		{r.Regions == spec.LocalRegion, "counts in each region apart"},
		{len(r.Replaces) > 0, "replaces " + strings.Join(r.Replaces, ", ")},
		{len(r.Overrides) > 0, yamlfile.Plural(len(r.Overrides), "override")},
		{r.Mode == transport.Deny, failureText(p, r)},
	} {
		if more.is {
			last += "; " + more.text
		}
	}
	return rowsOf(r.Name, where, keys, last)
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
func denialText(d *response.Denied) string {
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

// issuerLine returns a text such as `tokens of https://id.example.com/ for api in header
// Authorization, with keys from jwks.json`.
func issuerLine(i *callers.Issuer) string {
	keys := "OpenID Connect discovery"
	switch {
	case i.URL != "":
		keys = jwks.Host(i.URL)
	case i.File != "":
		keys = i.File
	case i.SecretFile != "":
		keys = i.SecretFile
	}
	return yamlfile.Printable(fmt.Sprintf("tokens of %s for %s in %s %s, with keys from %s",
		i.Location.Issuer, strings.Join(i.Audiences, " or "), request.SourceKinds[i.From.Kind], i.From.Name, keys))
}

// failureText says what a rule with failure_mode: deny does in an outage.
func failureText(p *policy.Policy, r *spec.Rule) string {
	if r.Per == spec.PerRequest && len(r.Descriptor) == 0 && closedroutes.Omits(p.Identity(), r) {
		return "fails closed, but open in Python and JavaScript middleware that reaches no node"
	}
	return "fails closed"
}
