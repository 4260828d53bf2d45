// Package closedroutes tells the Python and JavaScript middleware which requests to deny while no node responds. They repeat
// the matching of [policy.Policy.Plan] on the description. One file of examples tests them against the engine: see
// ticket.TestClosedRoutes.
package closedroutes

import (
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A Description is the part of a policy that says whether a request fails closed.
type Description struct {
	// IgnoreCase means that a path in another case is the same path. Spellings only add rules.
	IgnoreCase     bool      `json:"ignore_case,omitempty"`
	MethodOverride bool      `json:"method_override,omitempty"`
	Spellings      Spellings `json:"spellings"`
	// Rules are those that fail closed.
	Rules []Rule `json:"rules"`
	// Exempt is exempt from all rules.
	Exempt []Selection `json:"exempt,omitempty"`
	// Routes are the enforced rules, with only their patterns that name a route (see plan_own_route.go in package policy).
	Routes []Rule `json:"routes,omitempty"`
	// Claims keep `otherwise` from applying, and OtherwiseExempt is exempt from it. Both are set only if it is among Rules.
	Claims          []Rule                     `json:"claims,omitempty"`
	OtherwiseExempt []Selection                `json:"otherwise_exempt,omitempty"`
	Attributes      callers.PortableAttributes `json:"attributes"`
	// FirstSegments and ExemptFirstSegments show whether the policy writes an application's root path
	// (see plan_rootpath.go in package policy).
	FirstSegments       []string `json:"first_segments,omitempty"`
	ExemptFirstSegments []string `json:"exempt_first_segments,omitempty"`
	// Omitted names the rules that fail closed and cover every path, but have a condition that middleware can never
	// evaluate. It would have to deny the whole application, including its health check.
	Omitted []string `json:"omitted,omitempty"`
}

// Spellings describes those of [pattern.Respelled].
type Spellings struct {
	AnyCase bool `json:"any_case,omitempty"`
	// Assets has [pattern.AssetSuffixes].
	Assets []string `json:"assets"`
}

// A Selection has the requests that match any of its patterns, if it has some, and all of its conditions.
type Selection struct {
	Match []pattern.Portable          `json:"match,omitempty"`
	When  []callers.PortableCondition `json:"when,omitempty"`
}

// A Rule is a rule that fails closed, or that takes requests from one that does.
type Rule struct {
	Selection
	Otherwise bool        `json:"otherwise,omitempty"`
	Exempt    []Selection `json:"exempt,omitempty"`
	// Keys are its alternatives. It skips a request that has none.
	Keys [][]string `json:"keys,omitempty"`
	// ByDefault means that its failure mode is the node's, which yields to a middleware's fallback.
	ByDefault bool `json:"by_default,omitempty"`
}

// Of returns nil if no rule fails closed. byDefault is the node's failure mode.
func Of(p *policy.Policy, byDefault transport.Mode) *Description {
	id := p.Identity()
	out := &Description{
		IgnoreCase:     id.IgnoreCase == yamlfile.On,
		MethodOverride: id.MethodOverride != yamlfile.Off,
		Spellings:      Spellings{AnyCase: id.IgnoreCase != yamlfile.Off, Assets: pattern.AssetSuffixes},
		Rules:          []Rule{},
		Attributes:     callers.PortableAttributes{},
	}
	enforced := p.EnforcedRules()
	for _, r := range enforced {
		switch {
		case !failsClosed(p, r, byDefault):
		case Omits(id, &r.Rule):
			out.Omitted = append(out.Omitted, r.Name)
		default:
			closed := out.rule(id, r)
			closed.ByDefault = r.Mode != transport.Deny
			out.Rules = append(out.Rules, closed)
		}
	}
	if len(out.Rules)+len(out.Omitted) == 0 {
		return nil
	}
	out.Exempt = out.exemptions(id, p.AllExempt())
	for _, r := range enforced {
		named := slices.DeleteFunc(slices.Clone(r.Patterns), func(m pattern.Pattern) bool { return !m.IsWholeRoute() })
		if len(named) > 0 && !p.IsInShadow(r) {
			route := out.rule(id, r)
			route.Match = pattern.Portables(named)
			out.Routes = append(out.Routes, route)
		}
	}
	if slices.ContainsFunc(out.Rules, func(r Rule) bool { return r.Otherwise }) {
		out.OtherwiseExempt = out.exemptions(id, p.OtherwiseExempt())
		for _, r := range enforced {
			if r.DisplacesOtherwise() {
				out.Claims = append(out.Claims, out.rule(id, r))
			}
		}
	}
	for _, r := range p.Rules() {
		out.FirstSegments = pattern.AddFirstSegments(out.FirstSegments, r.Patterns)
	}
	for _, e := range p.Exempt() {
		out.ExemptFirstSegments = pattern.AddFirstSegments(out.ExemptFirstSegments, e.Patterns)
	}
	return out
}

// InDoubt returns the rules with which middleware closes a whole prefix, or every path, to callers that a node
// would spare. For example, it cannot look up a plan in a table, so `when: { plan: trial }` denies all users.
func InDoubt(p *policy.Policy, byDefault transport.Mode) (rules []*policy.Rule) {
	id, enforced := p.Identity(), p.EnforcedRules()
	needsNode := func(e callers.Exemption) bool { return slices.ContainsFunc(e.When, id.NeedsNode) }
	isOpen := func(r *policy.Rule) bool { return !failsClosed(p, r, byDefault) }
	claimsInDoubt := func(r *policy.Rule) bool {
		return r.DisplacesOtherwise() && isOpen(r) && slices.ContainsFunc(r.Keys, id.NeedsNodeToFind) && !slices.ContainsFunc(r.Keys, id.IsAlwaysFound)
	}
	for _, r := range enforced {
		isWide := len(r.Patterns) == 0 || slices.ContainsFunc(r.Patterns, func(m pattern.Pattern) bool { return m.IsPrefix() })
		if isOpen(r) || !isWide || Omits(id, &r.Rule) {
			continue
		}
		closesAnyway := func(other *policy.Rule) bool { return !isOpen(other) && len(other.When) == 0 && other.Covers(&r.Rule) }
		guesses := slices.ContainsFunc(r.When, id.IsOpaque) && !slices.ContainsFunc(enforced, closesAnyway)
		skipsSome := slices.ContainsFunc(r.When, id.NeedsNode) || slices.ContainsFunc(r.Keys, id.NeedsBody)
		exemptsSome := slices.ContainsFunc(r.Exempt, needsNode) || slices.ContainsFunc(p.AllExempt(), needsNode)
		yieldsSome := r.Otherwise && slices.ContainsFunc(enforced, claimsInDoubt)
		if guesses || exemptsSome || yieldsSome || (skipsSome && slices.ContainsFunc(enforced, isOpen)) {
			rules = append(rules, r)
		}
	}
	return rules
}

func (c *Description) rule(id *callers.Config, r *policy.Rule) Rule {
	return Rule{
		Selection: c.selection(id, r.Patterns, r.When),
		Otherwise: r.Otherwise,
		Exempt:    c.exemptions(id, r.Exempt),
		Keys:      c.Attributes.Keys(id, r.Keys),
	}
}

func (c *Description) selection(id *callers.Config, patterns []pattern.Pattern, when []callers.Condition) Selection {
	return Selection{Match: pattern.Portables(patterns), When: c.Attributes.Conditions(id, when)}
}

func (c *Description) exemptions(id *callers.Config, list []callers.Exemption) (all []Selection) {
	for _, e := range list {
		all = append(all, c.selection(id, e.Patterns, e.When))
	}
	return all
}

// Hash hashes all that [Of] depends on: the file, and the rules that an operator has put into shadow mode.
func Hash(h *maphash.Hash, p *policy.Policy, byDefault transport.Mode) {
	maphash.WriteComparable(h, p.Version())
	for _, r := range p.EnforcedRules() {
		maphash.WriteComparable(h, failsClosed(p, r, byDefault))
		maphash.WriteComparable(h, p.IsInShadow(r))
	}
}

// Omits reports whether a rule that fails closed is one of Description.Omitted.
func Omits(id *callers.Config, r *spec.Rule) bool {
	return pattern.CoverEveryPath(r.Patterns) && slices.ContainsFunc(r.When, id.IsOpaque)
}

// failsClosed is false for a rule that an operator has put into shadow mode.
func failsClosed(p *policy.Policy, r *policy.Rule, byDefault transport.Mode) bool {
	return cmp.Or(p.CurrentMode(r), byDefault) == transport.Deny
}
