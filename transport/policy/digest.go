package policy

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// Digest returns a hash of the policy's meaning, which nodes use to compare policies. Comments, key
// order, quoting, equivalent spellings such as `5/60s` and `5/1m`, and explicit defaults do not
// affect it. The digest is never 0.
//
// The digest is stable across machines and releases, so that an upgrade does not look like a policy
// change. A new field must therefore add nothing to the hashed text when it has its default value.
func (p *Policy) Digest() uint64 {
	sum := sha256.Sum256(p.canonicalText())
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

// canonicalText returns the policy in a canonical form: one line per setting, with maps sorted by
// name. Lists keep their order, because it matters for keys and sources.
func (p *Policy) canonicalText() []byte {
	var m canonicalWriter
	m.settings(p)
	for _, a := range sorted(p.identity.Attributes[1:], func(a *callers.Attribute) string { return a.Name }) {
		m.attribute(&a, func(s *request.Source) []string { return p.identity.Tables[s.Table].Digest(s.Column) })
	}
	m.outputs(p)
	m.exemptions(p, "exempt", p.exempt)
	for _, r := range sorted(p.rules, func(r **Rule) string { return (*r).Name }) {
		m.ruleWithoutDenial(p, r)
		m.denial(p, r)
	}
	return m.text
}

// SettingTexts returns the canonical text of all but the rules and the rows of tables, by a name such as "attribute user".
func (p *Policy) SettingTexts() map[string]string {
	var settings, exemptions canonicalWriter
	settings.settings(p)
	settings.outputs(p)
	exemptions.exemptions(p, "exempt", p.exempt)
	parts := map[string]string{"top-level settings": string(settings.text), "exempt": string(exemptions.text)}
	for _, a := range p.identity.Attributes[1:] {
		if !a.Computed || yamlfile.IsIdentifier(a.Name) { // the others are parts of rules
			var m canonicalWriter
			m.attribute(&a, func(s *request.Source) []string {
				t := p.identity.Tables[s.Table]
				digest := t.Digest(s.Column)
				if t.Origin != nil {
					return digest
				}
				return []string{digest[0], t.Source(s.Column).Column}
			})
			parts["attribute "+a.Name] = string(m.text)
		}
	}
	return parts
}

// RuleText returns the canonical text of a rule without its own limits.
func (p *Policy) RuleText(r *Rule) string {
	var all, limits canonicalWriter
	all.ruleWithoutDenial(p, r)
	all.denial(p, r)
	limits.limits(" limit", r.Limits)
	return strings.Replace(string(all.text), string(limits.text), "", 1)
}

func (m *canonicalWriter) settings(p *Policy) {
	m.line("policy", p.Name)
	m.options(p)
	for _, prefix := range p.identity.ClientIP.Trusted {
		m.line("trusted_proxy", prefix.String())
	}
	m.unlessDefault("trusted_proxies", strconv.Itoa(p.identity.ClientIP.Hops), "0")
	if p.identity.ClientIP.TrustsAny() { // without trusted proxies no header is read
		m.line("client_ip headers", p.identity.ClientIP.Headers...)
	}
	m.unlessDefault("ipv6_prefix", strconv.Itoa(p.identity.Attributes[0].Sizes.IPv6), "64")
	m.issuers(p)
}

func (m *canonicalWriter) outputs(p *Policy) {
	m.headers("header", p.renderer.Headers)
	for i := range p.notify {
		m.line("notify", append(p.notify[i].subscriptions(), p.notify[i].URL)...)
	}
	m.flag("quota_page "+p.quotaPage, p.quotaPage != "")
	m.customerPage(p)
}

func (m *canonicalWriter) options(p *Policy) {
	m.unlessDefault("domain", p.Domain(), p.Name)
	m.flag("ignore_case", p.identity.IgnoreCase == yamlfile.On)
	m.flag("ignore_case false", p.identity.IgnoreCase == yamlfile.Off)
	m.flag("method_override", p.identity.MethodOverride == yamlfile.On)
	m.flag("method_override false", p.identity.MethodOverride == yamlfile.Off)
	m.flag("count_denied", p.countDenied)
	m.unlessDefault("time_zone", p.timeZone.String(), "")
}

func (m *canonicalWriter) attribute(a *callers.Attribute, describeTable func(*request.Source) []string) {
	m.line("attribute", a.Name)
	for _, s := range a.Sources {
		m.line(" "+request.SourceKinds[s.Kind], s.Name)
		if s.Kind == request.FromTable {
			m.line("  by", describeTable(&s)...)
		}
		m.flag("  secret", s.Secret)
		m.flag("  lower", s.Lower)
		m.unlessDefault("  scheme", strings.ToLower(s.Scheme), "")
	}
}

func (m *canonicalWriter) ruleWithoutDenial(p *Policy, r *Rule) {
	m.line("rule", r.Name)
	for i := range r.Patterns {
		m.pattern(&r.Patterns[i])
	}
	m.flag(" otherwise", r.Otherwise)
	m.unlessDefault(" per", r.Per.String(), spec.PerRequest.String())
	for i := range r.Descriptor {
		m.line(" entry", r.Descriptor[i].Name, r.Descriptor[i].Value)
		m.flag("  together", r.Descriptor[i].Together)
	}
	m.unlessDefault(" envoy_name", r.EnvoyName, "")
	for _, name := range r.Replaces {
		m.line(" replaces", name)
	}
	m.conditions(p, " when ", r.When)
	m.exemptions(p, " exempt", r.Exempt)
	m.flag(" unlimited", r.Unlimited)
	m.flag(" blocked", r.Blocked)
	for _, k := range r.Keys {
		m.line(" key", p.identity.KeyText(k))
	}
	m.limits(" limit", r.Limits)
	for _, a := range r.Distinct.Parts {
		m.line(" distinct", p.identity.Attributes[a].Name)
	}
	if r.Renewal != nil {
		m.line(" renews_on", p.identity.Attributes[r.Renewal.From].Name)
	}
	if q := r.Quota; q != nil {
		m.line(" from", p.identity.Attributes[q.From].Name)
		m.limits("  at_most", []transport.Limit{q.AtMost})
	}
	if c := &r.Cost; c.Estimate() != "" {
		hits := strconv.FormatUint(uint64(c.HitsOrOne()), 10)
		maxHits := strconv.FormatUint(uint64(c.Max), 10)
		m.line(" cost", hits, request.SourceKinds[c.From.Kind], c.From.Name, maxHits)
		for i := range c.ByPattern {
			m.line("  of", strconv.FormatUint(uint64(c.ByPattern[i].Hits), 10))
			m.pattern(&c.ByPattern[i].Pattern)
		}
	}
	if c := &r.Cost.Response; c.Known() {
		m.line(" answer cost", append([]string{c.Header}, c.Fields...)...)
		m.flag("  "+strconv.QuoteToASCII(c.Expr.Name), c.Expr.Name != "")
		m.flag("  size "+c.Size, c.Size != "")
	}
	m.unlessDefault(" outcomes", strings.Join(r.Outcomes.Statuses, " "), "")
	m.flag("  not", r.Outcomes.Not)
	m.flag("  not reserved", r.Outcomes.NoReserve)
	m.unlessDefault(" cleared", strings.Join(r.Outcomes.Clear, " "), "")
	m.flag(" delay "+r.Delay.String(), r.Delay > 0)
	m.flag(" on_disconnect: wait", r.OnDisconnect == spec.WaitOnDisconnect)
	for _, a := range r.Fair.Attributes() {
		m.line(" fair", p.identity.Attributes[a].Name)
	}
	if r.Fair != nil {
		m.unlessDefault(" headroom", r.Fair.Headroom.String(), "")
	}
	m.flag(" shadow", r.Shadow)
	m.flag(" shared", r.Shared)
	m.flag(" regions: local", r.Regions == spec.LocalRegion)
	m.unlessDefault(" failure_mode", r.Mode.String(), transport.ByDefault.String())
	m.unlessDefault(" on_split", r.OnSplit.String(), transport.SplitDefault.String())
	for _, o := range r.Overrides {
		m.line(" override")
		m.conditions(p, "  ", o.Match)
		m.limits("  limit", o.Limits)
		m.flag("  unlimited", len(o.Limits) == 0)
		m.unlessDefault("  until", o.Until.UTC().Format(time.RFC3339), time.Time{}.Format(time.RFC3339))
	}
}

// denial writes the effective denial, so that it does not matter whether the rule or the policy defines it.
func (m *canonicalWriter) denial(p *Policy, r *Rule) {
	d := p.DenialOf(r)
	m.line(" denied", strconv.Itoa(d.Status), d.SentType, d.Body.Text)
	m.flag("  problem", d.Problem)
	for _, o := range d.Cors {
		m.line("  cors", string(o))
	}
	m.headers("  header", d.Sent)
	for _, a := range d.Accept {
		m.line("  accept", a.Type, strconv.Itoa(a.Status), a.Body.Text)
		m.headers("   header", a.Headers)
	}
}

func (m *canonicalWriter) exemptions(p *Policy, what string, list []callers.Exemption) {
	for i := range list {
		m.line(what)
		for j := range list[i].Patterns {
			m.pattern(&list[i].Patterns[j])
		}
		m.conditions(p, "  when ", list[i].When)
	}
}

func (m *canonicalWriter) conditions(p *Policy, what string, list []callers.Condition) {
	for _, c := range sorted(list, func(c *callers.Condition) string { return p.identity.Attributes[c.Attribute].Name }) {
		m.line(what+p.identity.Attributes[c.Attribute].Name, c.Values...)
		m.flag("  absent", c.Absent)
		m.flag("  not", c.Not)
	}
}

func (m *canonicalWriter) pattern(p *pattern.Pattern) {
	m.line(" match", strings.Join(p.Methods, ","), p.Host, strconv.Itoa(int(p.End)), p.Rest)
	for _, s := range p.Segments {
		m.line("  segment", s.Text)
		m.flag("  wildcard", s.Wild)
		if s.Before+s.After != "" {
			m.line("  around it", s.Before, s.After)
		}
	}
}

func (m *canonicalWriter) limits(what string, limits []transport.Limit) {
	for i := range limits {
		l := &limits[i]
		m.line(what, strconv.Itoa(int(l.Count)), strconv.Itoa(int(l.Window)), strconv.Itoa(int(l.Algorithm)), strconv.Itoa(int(l.Burst)))
		m.flag("  requests", l.Unit == bucket.Requests)
		m.flag("  concurrent", l.Unit == bucket.Slots)
		m.flag("  distinct", l.Unit == bucket.Values)
		m.flag("  lockout "+l.Lockout.String(), l.LocksOut())
		m.unlessDefault("  time_zone", l.TimeZone.String(), "")
		m.unlessDefault("  renews_on", strconv.Itoa(int(l.RenewsOn)), "0")
	}
}

func (m *canonicalWriter) headers(what string, headers []response.HeaderTemplate) {
	for _, h := range sorted(headers, func(h *response.HeaderTemplate) string { return pattern.CanonicalHeader(h.Name) }) {
		m.line(what, h.Name, h.Value.Text)
	}
}

// A canonicalWriter builds the text that Digest hashes. Its labels must never change.
type canonicalWriter struct{ text []byte }

// line appends a label and its values. Values are quoted, so that one cannot look like two or like
// the next line. They are escaped to ASCII, because the set of printable characters varies between
// Go releases.
func (m *canonicalWriter) line(what string, values ...string) {
	m.text = append(m.text, what...)
	for _, v := range values {
		m.text = strconv.AppendQuoteToASCII(append(m.text, ' '), v)
	}
	m.text = append(m.text, '\n')
}

// unlessDefault appends a line unless the value is the default.
func (m *canonicalWriter) unlessDefault(what, value, defaultValue string) {
	if value != defaultValue {
		m.line(what, value)
	}
}

// flag appends nothing for false, which is the default of every flag.
func (m *canonicalWriter) flag(what string, set bool) {
	if set {
		m.line(what)
	}
}

func sorted[T any](list []T, name func(*T) string) []T {
	return slices.SortedFunc(slices.Values(list), func(a, b T) int { return cmp.Compare(name(&a), name(&b)) })
}
