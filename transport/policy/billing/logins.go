package billing

import (
	"net/http"
	"regexp"
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// LimitsLogins reports whether a rule counts login attempts, and only by login names and addresses. Anyone can make
// those up, so they are no customers. The key alone does not tell, because customers have such names too.
func LimitsLogins(p *policy.Policy, ruleName string) bool {
	r := p.RuleNamed(ruleName)
	if r == nil || (!countsOnlyFailures(r) && !matchesOnlyLogins(r)) {
		return false
	}
	hasName := func(a callers.Alternative) bool {
		return slices.ContainsFunc(a.Parts, func(attribute int) bool { return isLoginName(p, attribute) })
	}
	isOther := func(a callers.Alternative) bool {
		isAddress := len(a.Parts) == 1 && p.Identity().IsNetwork(a.Parts[0])
		return !isAddress && !hasName(a)
	}
	return slices.ContainsFunc(r.Alternatives, hasName) && !slices.ContainsFunc(r.Alternatives, isOther)
}

func countsOnlyFailures(r *policy.Rule) bool {
	return r.Outcomes.Count(http.StatusUnauthorized) && !r.Outcomes.Count(http.StatusOK)
}

// loginLeaf matches the last word of paths such as /login, /users/sign_in and /wp-login.php.
var loginLeaf = regexp.MustCompile(`(?i)(^|[-_])(log|sign)[-_]?in$`)

func matchesOnlyLogins(r *policy.Rule) bool {
	isOther := func(route pattern.Pattern) bool { return !loginLeaf.MatchString(route.Leaf()) }
	return len(r.Patterns) > 0 && !slices.ContainsFunc(r.Patterns, isOther)
}

// isLoginName reports whether an attribute can be what someone types into a login: a secret in which case does not matter,
// unlike in an API key. It names a customer all the same if the policy looks it up, or sells anything by it.
func isLoginName(p *policy.Policy, attribute int) bool {
	a := &p.Identity().Attributes[attribute]
	isElsewhere := func(s request.Source) bool {
		return !request.IsField(s) && s.Kind != request.FromQuery && s.Kind != request.FromBasic
	}
	if !a.Secret || !a.Lower || a.UsedAsInput || slices.ContainsFunc(a.Sources, isElsewhere) {
		return false
	}
	return !slices.ContainsFunc(p.Rules(), func(r *policy.Rule) bool { return r.KeyWith(attribute) >= 0 && sellsUsage(r) })
}

func sellsUsage(r *policy.Rule) bool {
	c := &r.Cost
	hasCost := c.HitsOrOne() > 1 || c.From.Name != "" || len(c.ByPattern) > 0 || c.Response.Known()
	return hasCost || r.Quota != nil || slices.ContainsFunc(r.AllLimits(), func(l transport.Limit) bool { return l.IsMonthly() })
}
