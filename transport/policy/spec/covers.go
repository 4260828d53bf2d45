package spec

import (
	"slices"

	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file compares the requests of two rules.

// EveryPath is the pattern that matches all requests.
var EveryPath, _ = pattern.Parse("/")

// CoversAll reports whether the rule's patterns match every request.
func (r *Rule) CoversAll() bool {
	ofAll := func(p pattern.Pattern) bool { return p.Covers(&EveryPath) }
	return len(r.Descriptor) == 0 && !r.Otherwise && (len(r.Patterns) == 0 || slices.ContainsFunc(r.Patterns, ofAll))
}

// Covers reports whether r applies to every request that other applies to. It returns false when in doubt.
func (r *Rule) Covers(other *Rule) bool {
	if r == other {
		return true
	}
	if len(r.Descriptor) > 0 || len(other.Descriptor) > 0 || r.Per != other.Per {
		return false
	}
	if r.Otherwise || (other.Otherwise && len(r.Patterns) > 0) {
		return r.Otherwise && other.Otherwise && len(r.When) == 0
	}
	for _, c := range r.When { // other must have every condition of r
		if of := other.Condition(c.Attribute); of == nil || of.Not != c.Not || of.Absent != c.Absent || !slices.Equal(of.Values, c.Values) {
			return false
		}
	}
	return r.CoversRoutes(other)
}

// CoversRoutes is Covers for the patterns alone.
func (r *Rule) CoversRoutes(other *Rule) bool {
	return r.CoversAll() || (len(other.Patterns) > 0 && yamlfile.Every(other.Patterns, func(q *pattern.Pattern) bool {
		return slices.ContainsFunc(r.Patterns, func(p pattern.Pattern) bool { return p.Covers(q) })
	}))
}
