package policy

import (
	"strings"

	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// A route is what a plan keeps to name the endpoint of its request.
type route struct {
	method, uri, alias string
	// pattern is the most specific one that has matched a whole path, or nil.
	pattern *pattern.Pattern
}

func (r *route) noteMatch(m *pattern.Pattern) {
	if m != nil && !m.IsPrefix() && (r.pattern == nil || m.HasFewerWildcards(r.pattern)) {
		r.pattern = m
	}
}

// Route names the endpoint of the request that was just planned, without the values in its path.
// path is that of a pattern if one matched the whole path, such as /items/{id}. Otherwise it is a
// guess, such as /items/*, or "" if the request has no path.
func (plan *Plan) Route() (method, path string, isPattern bool) {
	r := &plan.route
	if r.pattern != nil {
		return r.method, r.pattern.Path(), true
	}
	if r.uri == "" {
		return r.method, "", false
	}
	path, _, _ = strings.Cut(r.uri, "?")
	if alias, _, _ := strings.Cut(r.alias, "?"); alias != "" && plan.policy.hashWildcards(alias) != alias {
		path = alias // the policy finds a secret in this spelling
	}
	return r.method, pattern.Guess(plan.policy.hashWildcards(path)), false
}
