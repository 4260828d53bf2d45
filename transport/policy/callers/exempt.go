package callers

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds the requests that `exempt` or `limits: unlimited` exempts. An exemption must
// never be a way to bypass a limit, so every interpretation of the path must be exempt (package
// pattern), patterns must fit exactly, and conditions must hold Certainly.

// Text says why a request is exempt: `exempt by GET /healthz`, `exempt when plan is internal` or
// `exempt by rule status`.
func (e *Exemption) Text(p *Config) string {
	switch {
	case e.Rule != "":
		return "exempt by rule " + e.Rule
	case len(e.Patterns) > 0:
		return "exempt by " + p.ExemptionText(e)
	}
	return "exempt " + p.ExemptionText(e)
}

// ExemptBy returns the exemption that applies to the request, or nil. Every interpretation of the
// request must be exempt, and the first one names the exemption.
func (l *Lookup) ExemptBy(list []Exemption) (by *Exemption) {
	if len(list) == 0 {
		return nil
	}
	matched := l.Matched
	defer func() { l.Matched = matched }()
	for i := range l.Targets {
		l.Matched = &l.Targets[i]
		if l.Matched.IsRespelled { // /index.php/status is exempt if the policy names it so
			continue
		}
		at := slices.IndexFunc(list, func(e Exemption) bool {
			_, applies := l.Applies(e.Patterns, e.When, Certainly)
			return applies
		})
		if at < 0 {
			return nil
		}
		if i == 0 {
			by = &list[at]
		}
	}
	return by
}

// ExemptsCaller reports whether the caller is exempt for every path.
func (l *Lookup) ExemptsCaller(list []Exemption) bool {
	return slices.ContainsFunc(list, func(e Exemption) bool { return len(e.Patterns) == 0 && l.AllHold(e.When, nil, Certainly) })
}

// Exemptions reads a list of patterns and conditions, such as `[GET /healthz, { ip: 203.0.113.0/24 }]`.
func (d *Reader) Exemptions(n *yaml.Node) (list []Exemption) {
	for _, item := range d.Items(n, "exempt", "exempt: [GET /healthz]") {
		if network, ok := caller.ParseNetwork(strings.TrimPrefix(item.Value, "ip=")); ok && item.Kind == yaml.ScalarNode {
			level, value := yamlfile.Error, string(request.AppendNetwork(nil, network))
			if _, faults := pattern.Parse(item.Value); len(faults) == 0 {
				level = yamlfile.Warning // 10.0.0.0/8 can be read as the path /8 of a host
			}
			d.At(level, item, "{ ip: "+yamlfile.PlainOrQuoted(value)+" }",
				"exempt: %s is parsed as a path; write an address as a condition", yamlfile.Quote(item.Value))
			if level == yamlfile.Error {
				continue
			}
		}
		if item.Kind != yaml.MappingNode {
			if p, ok := pattern.Read(d.Decoder, item, "exempt"); ok {
				d.CheckExemptRoot(item, &p)
				list = append(list, Exemption{Patterns: []pattern.Pattern{p}})
			}
			continue
		}
		when := d.Conditions(item, "exempt")
		for _, c := range when {
			if a := &d.Callers.Attributes[c.Attribute]; a.DependsOnPath && !a.Computed {
				d.Errorf(item, "exempt: [GET /items/7]", "exempt: %s comes from the path: exempt the path itself", a.Name)
			}
		}
		if len(item.Content) == 0 {
			d.Errorf(item, "{ ip: 203.0.113.0/24 }", "exempt: the condition is empty")
		}
		if len(when) > 0 {
			list = append(list, Exemption{When: when})
			d.Exempt[item] = when
		}
	}
	return list
}

// IsWideExemption reports whether a pattern may be meant for one page, but exempts a whole API. Preflight requests are
// exempted everywhere on purpose, and so is a host.
func IsWideExemption(p pattern.Pattern) bool {
	isPreflight := slices.Equal(p.Methods, []string{"OPTIONS"})
	return p.CoversAPI() && p.Host == "" && !isPreflight
}

// CheckExemptRoot warns about an exemption such as `GET /`, which looks like the home page. One without a method
// has a warning of its own.
func (d *Reader) CheckExemptRoot(n *yaml.Node, p *pattern.Pattern) {
	isForPages := len(p.Methods) > 0 && !slices.ContainsFunc(p.Methods, func(m string) bool { return m != "GET" && m != "HEAD" })
	if IsWideExemption(*p) && len(p.Segments) == 0 && isForPages {
		d.At(yamlfile.Warning, n, "for the home page alone, write "+yamlfile.Quote(p.Text+"{$}"),
			"%s exempts every %s request, whatever its path", yamlfile.Quote(p.Text), strings.Join(p.Methods, " and "))
	}
}

// An Exemption is an entry of `exempt`: a pattern, or conditions that must all hold. Or it is a
// rule with `limits: unlimited`.
type Exemption struct {
	Patterns []pattern.Pattern
	When     []Condition
	Rule     string // the name of that rule
}
