package policy

import (
	"regexp"
	"slices"

	"github.com/stint-limiter/stint/transport/policy/internal/callers"
	"github.com/stint-limiter/stint/transport/policy/internal/request"
	"go.yaml.in/yaml/v4"
)

// entitlement matches words for what a caller has paid for. A parameter such as page or format may
// rightly select a limit, because it also selects the work. A plan does not.
var entitlement = regexp.MustCompile(`(?i)(^|[^a-z])(plan|tier|role|quota|subscription|premium|paid|pro|enterprise|vip|admin)([^a-z]|$)`)

// lintPlanQueries warns about limits and costs that a caller selects with a query parameter.
func (d *parser) lintPlanQueries() {
	var reported []string
	warn := func(a *callers.Attribute, at *yaml.Node) {
		for _, s := range a.LeafSources {
			isPlan := entitlement.MatchString(s.Name) || entitlement.MatchString(a.Name)
			if s.Kind != request.FromQuery || !isPlan || slices.Contains(reported, s.Name) {
				continue
			}
			reported = append(reported, s.Name)
			d.At(Warning, at, "look the value up in a table, or take it from a header that your gateway sets",
				"the query parameter %s selects limits or costs, and any caller can set it", s.Name)
		}
	}
	for i := range d.p.identity.Attributes {
		// A table's row is found by a key, and that may be in the query.
		if a := &d.p.identity.Attributes[i]; a.Compared && a.Spoofable && !a.Secret {
			warn(a, d.Reader.NameAt[i])
		}
	}
	for _, r := range d.p.rules {
		if a := &r.cost.Value; a.IsExpression() && !slices.ContainsFunc(a.LeafSources, func(s request.Source) bool { return s.Secret }) {
			warn(a, r.at.name)
		}
	}
}
