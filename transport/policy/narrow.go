package policy

import (
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// IsOfNarrowRule reports whether a limit belongs to a narrow rule of one of the policies. Such a rule has a
// `match`, and another rule counts one of its keys on more routes: `POST /login` is narrow beside a rule without
// `match`, or beside one for `/`.
func IsOfNarrowRule(policies []*Policy, l *transport.Limit) bool {
	for _, p := range policies {
		if r := p.byName[l.Rule]; p.Name == l.Policy && r != nil && len(r.Patterns) > 0 {
			return r.isNarrow()
		}
	}
	return false
}

// IsForSingleRoutes reports whether a limit belongs to a rule that names routes, but neither a whole API nor a plan, as
// that of a login does.
func IsForSingleRoutes(policies []*Policy, l *transport.Limit) bool {
	return slices.ContainsFunc(policies, func(p *Policy) bool {
		r := p.byName[l.Rule]
		return p.Name == l.Policy && r != nil && len(r.Patterns) > 0 && len(r.When) == 0 && !r.coversAPI()
	})
}

// coversAPI is true for /api/ and /v1/, and false for /accounts/login/.
func (r *Rule) coversAPI() bool {
	return slices.ContainsFunc(r.Patterns, func(m pattern.Pattern) bool { return m.CoversAPI() })
}

// hasWiderRule is slow for a large policy, so [Rule.isNarrow] caches it.
func (p *Policy) hasWiderRule(r *Rule) bool {
	isOwnKey := func(key callers.Key) bool {
		return slices.ContainsFunc(r.Keys, func(own callers.Key) bool { return callers.Subset(own, key) && callers.Subset(key, own) })
	}
	return slices.ContainsFunc(p.requestRules, func(other *Rule) bool {
		counts := !other.Shadow && !other.Blocked && slices.ContainsFunc(other.Keys, isOwnKey)
		return counts && other.isWiderThan(r)
	})
}

func (r *Rule) isWiderThan(other *Rule) bool {
	return r.Otherwise || (r.CoversRoutes(&other.Rule) && !other.CoversRoutes(&r.Rule))
}
