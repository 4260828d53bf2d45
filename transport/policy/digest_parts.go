package policy

import (
	"crypto/sha256"
	"fmt"
	"strconv"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// Joined regions must agree on whatever says who a caller is, which shared limits it has and what a request costs.
// Proxies, URLs, responses and local rules may differ. So regions compare parts of a policy, not its Digest.

// A Part is one thing in a policy that joined regions compare.
type Part struct {
	// Digest is equal for parts that decide alike. It must be the same in all releases.
	Digest string `json:"digest,omitempty"`
	// IsUnloaded says that the part should have been fetched, and never was.
	IsUnloaded bool `json:"unloaded,omitempty"`
}

// RulePart returns the name of the part for POLICY/RULE.
func RulePart(rule string) string { return "the rule " + rule }

// Parts returns the parts by their names, which are for operators and must be the same in all releases.
// withFetchedRows adds the content of tables from URLs, which differs for a while after each change.
func (p *Policy) Parts(withFetchedRows bool) map[string]Part {
	parts := map[string]Part{}
	var counting, exempt canonicalWriter
	counting.options(p)
	counting.line("ipv6_prefix", strconv.Itoa(p.identity.Attributes[0].Sizes.IPv6))
	for _, i := range p.Issuers() {
		counting.line("jwt", i.Location.Issuer, request.SourceKinds[i.From.Kind], i.From.Name)
		counting.line(" audience", i.Audiences...)
		parts[fmt.Sprintf("the key set of the issuer %q in %s", i.Location.Issuer, p.Name)] = Part{IsUnloaded: i.Keys() == nil}
	}
	parts["a top-level setting of "+p.Name+", such as time_zone or jwt,"] = counting.part()

	exempt.exemptions(p, "exempt", p.exempt)
	for _, r := range sorted(p.rules, func(r **Rule) string { return (*r).Name }) {
		switch {
		case r.Regions == spec.LocalRegion:
		case r.Unlimited || r.Blocked:
			exempt.ruleWithoutDenial(p, r)
		case len(r.SharedLimits()) > 0 || r.Quota != nil:
			var m canonicalWriter
			m.ruleWithoutDenial(p, r)
			parts[RulePart(p.Name+"/"+r.Name)] = m.part()
		}
	}
	parts["who is exempt, unlimited or blocked in "+p.Name] = exempt.part()

	for i := 1; i < len(p.identity.Attributes); i++ {
		p.addAttributeParts(parts, &p.identity.Attributes[i], withFetchedRows)
	}
	return parts
}

func (p *Policy) addAttributeParts(parts map[string]Part, a *callers.Attribute, withFetchedRows bool) {
	var m canonicalWriter
	m.attribute(a, func(s *request.Source) []string {
		return []string{p.identity.Tables[s.Table].Source(s.Column).KeyText()}
	})
	parts["the attribute "+p.Name+"/"+a.Name] = m.part()
	for _, s := range a.Sources {
		if s.Kind != request.FromTable {
			continue
		}
		t := p.identity.Tables[s.Table]
		name := "the table " + p.Name + "/" + t.Name
		parts[name] = Part{IsUnloaded: t.Version() == nil}
		if t.Origin != nil && !withFetchedRows {
			continue
		}
		if v := t.Version(); v != nil {
			column := "the " + a.Name + " of some callers in " + name
			parts[column] = Part{Digest: parts[column].Digest + strconv.FormatUint(v.Digest(s.Column), 16)}
		}
	}
}

func (m *canonicalWriter) part() Part {
	sum := sha256.Sum256(m.text)
	return Part{Digest: fmt.Sprintf("%x", sum[:8])}
}
