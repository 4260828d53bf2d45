package envoyimport

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file builds rules that match requests. It combines the descriptor that Envoy sends for a
// request with the limit that the rate limit service has for that descriptor.
//
//	rate_limits:                                            rules:
//	  - actions:                                              path-login-remote-address:
//	      - request_headers: { header_name: ":path", … }   →    match: /login
//	      - remote_address: {}                                  key: [ip]
//	                                                            limits: 5/1h fixed_window
//
// The resulting policy works without Envoy, and is easier to read.

// A requestRule is a rule without a descriptor.
type requestRule struct {
	scope
	of           *importedRule
	routes       []scope // the requests of each route, until they are united in scope
	when, key    []string
	limits, cost string
}

func (r *requestRule) uses(attribute string) bool {
	return slices.Contains(r.key, attribute) || slices.ContainsFunc(r.when, func(c string) bool { return strings.HasPrefix(c, attribute+": ") })
}

// requestRules builds the rules for all descriptors that Envoy sends.
func (im *envoyImport) requestRules() (rules []*requestRule, ps yamlfile.Problems) {
	for i := range im.actions {
		d := &im.actions[i]
		met := false
		for k := range im.rules {
			r := &im.rules[k]
			if r.limits == unlimited || len(r.parts) != len(d.entries) {
				continue
			}
			if rule := im.requestRule(r, d); rule != nil {
				met = true
				rules = merge(rules, rule)
			}
		}
		if !met && d.limits != "" {
			met = true
			// The rate limit service has no limit for it.
			own := &importedRule{file: d.file, line: d.line, limits: d.limits, shadow: im.settings.isOn(shadowMode)}
			for _, e := range d.entries {
				own.parts = append(own.parts, callers.DescriptorPart{Name: e.name, Value: e.constant})
			}
			rules = merge(rules, im.requestRule(own, d))
		}
		if !met {
			names := yamlfile.Join(d.entries, ", ", func(e *entry) string { return e.name })
			ps = append(ps, yamlfile.Problem{
				File: d.file, Line: d.line, Col: 1, Len: 1,
				Severity: yamlfile.Note,
				Message:  "no limit matches descriptor " + names,
			})
		}
	}
	rules, overlaps := unite(rules)
	return rules, slices.Concat(ps, overlaps, im.unimported(rules))
}

// unite gives each rule the requests of all its routes, and drops rules that no request can reach.
func unite(rules []*requestRule) (reachable []*requestRule, ps yamlfile.Problems) {
	for _, r := range rules {
		var lost []string
		r.scope, lost = union(r.routes)
		if len(r.match) > 0 {
			reachable = append(reachable, r)
		}
		if len(lost) > 0 {
			ps = append(ps, r.of.warning("narrow the rule's match", "the imported rule also counts requests for "+
				strings.Join(lost, ", ")+", which Envoy sends to a route without this limit"))
		}
	}
	return reachable, ps
}

// unimported warns about limits and settings of the rate limit service that the request rules lack.
func (im *envoyImport) unimported(rules []*requestRule) (ps yamlfile.Problems) {
	for i := range im.rules {
		r := &im.rules[i]
		if r.limits != unlimited && !slices.ContainsFunc(rules, func(rule *requestRule) bool { return rule.of == r }) {
			ps = append(ps, r.warning("add the routes that use it, or import without Envoy's configuration",
				"the limit for "+partTexts(r.parts)+" is not imported: no imported route sends this descriptor"))
		}
		if len(r.replaces) > 0 {
			ps = append(ps, r.warning("exclude these requests from the other rule with `when` or `exempt`",
				"replaces is not imported into rules for requests: both limits apply"))
		}
	}
	return ps
}

// merge adds a rule. If an existing rule differs only in its routes, it adds the routes there,
// because they share a counter.
func merge(rules []*requestRule, r *requestRule) []*requestRule {
	for _, o := range rules {
		sameLimit := o.of.file == r.of.file && o.of.line == r.of.line && slices.Equal(o.of.parts, r.of.parts)
		if sameLimit && slices.Equal(o.when, r.when) && slices.Equal(o.key, r.key) && o.cost == r.cost && o.limits == r.limits {
			o.routes = append(o.routes, r.routes...)
			return rules
		}
	}
	return append(rules, r)
}

// matchesAllPaths reports whether a pattern is only a method and a host.
func matchesAllPaths(pattern *string) bool {
	return strings.IndexByte(*pattern, '/') == len(*pattern)-1
}

// requestRule returns the rule by which limit r counts the requests of d, or nil if r does not match d.
func (im *envoyImport) requestRule(r *importedRule, d *rateLimitAction) *requestRule {
	rule := &requestRule{of: r, routes: []scope{d.where}, limits: cmp.Or(d.limits, r.limits), cost: d.cost}
	for i := range r.parts {
		e, part := &d.entries[i], &r.parts[i]
		if part.Name != e.name {
			return nil
		}
		special := im.precedingValues(r.parts[:i+1])
		if e.attribute == "" {
			if !valueMatches(part.Value, e.constant) || slices.ContainsFunc(special, func(v string) bool { return valueMatches(v, e.constant) }) {
				return nil
			}
			continue
		}
		if e.only != "" && !valueMatches(part.Value, e.only) {
			return nil
		}
		isPath := strings.HasPrefix(part.Value, "/") && slices.Contains(im.attributes, [2]string{e.attribute, pathSource})
		if isPath && strings.Contains(part.Value, "?") { // request.path has no query string
			return nil
		}
		exact := part.Value != "" && !strings.Contains(part.Value, "*")
		if !exact && !part.Together {
			rule.key = append(rule.key, e.attribute)
		}
		switch {
		case exact && isPath && yamlfile.Every(d.where.match, matchesAllPaths):
			withPath := func(p *string) string { return strings.TrimSuffix(*p, "/") + exactPath(part.Value) }
			rule.routes[0].match = yamlfile.TextsOf(d.where.match, withPath)
		case part.Value != "":
			rule.when = append(rule.when, e.attribute+": "+yamlfile.PlainOrQuoted(part.Value))
		case len(special) > 0:
			values := yamlfile.Join(special, ", ", func(v *string) string { return yamlfile.PlainOrQuoted(*v) })
			rule.when = append(rule.when, e.attribute+": { not: ["+values+"] }")
		}
	}
	return rule
}

// precedingValues returns the sibling values that take precedence over the last entry of path.
func (im *envoyImport) precedingValues(path []callers.DescriptorPart) (values []string) {
	last := len(path) - 1
	for _, other := range im.paths {
		if len(other) != len(path) || !slices.Equal(other[:last], path[:last]) || other[last].Name != path[last].Name {
			continue
		}
		v, own := other[last].Value, path[last].Value
		coveredByOwn := own == "" || (strings.Contains(own, "*") && valueMatches(own, v))
		switch {
		case v == own && strings.Contains(v, "*"):
			return values // later patterns have lower precedence
		case v != "" && v != own && coveredByOwn:
			values = append(values, v)
		}
	}
	return values
}

// valueMatches reports whether a configured descriptor value matches an entry's value.
func valueMatches(want, value string) bool {
	return want == "" || caller.NewPattern(want).Matches([]byte(value))
}
