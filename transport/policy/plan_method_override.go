package policy

import (
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file decides where to look for the method that a POST names. Package request reads it.

// compileMethodOverride finds the paths on which another method could change the plan of a POST.
func (p *Policy) compileMethodOverride() {
	id := &p.identity
	if id.MethodOverride == yamlfile.Off {
		return
	}
	for i := range id.Attributes {
		p.noteMethodIn(id.Attributes[i].LeafSources)
	}
	for _, e := range p.exempt {
		p.noteMethodsOf(e.Patterns)
	}
	for _, r := range p.rules {
		p.noteMethodIn(r.Cost.Value.LeafSources)
		for _, e := range r.Exempt {
			p.noteMethodsOf(e.Patterns)
		}
		if r.Unlimited || p.hasOtherwise { // another method may lose what the rule gives a POST
			p.noteMethodsOf(r.Patterns)
		}
		for i := range r.Patterns {
			p.addOfOtherMethod(r, &r.Patterns[i])
		}
		for i := range r.Cost.ByPattern {
			m := &r.Cost.ByPattern[i].Pattern
			p.noteMethodsOf([]pattern.Pattern{*m})
			p.addOfOtherMethod(r, m)
		}
	}
}

func (p *Policy) noteMethodIn(sources []request.Source) {
	isMethod := func(s request.Source) bool { return s.Kind == request.FromRequest && s.Name == "request.method" }
	if slices.ContainsFunc(sources, isMethod) {
		p.identity.Overridable = pattern.AllInitials
	}
}

func (p *Policy) noteMethodsOf(patterns []pattern.Pattern) {
	for i := range patterns {
		if len(patterns[i].Methods) > 0 {
			p.identity.Overridable |= patterns[i].Initials()
		}
	}
}

// addOfOtherMethod notes a pattern by which a rule counts a POST only if that names another method.
func (p *Policy) addOfOtherMethod(r *Rule, m *pattern.Pattern) {
	if r.Unlimited || !m.NeedsOverride() {
		return
	}
	p.identity.Overridable |= m.Initials()
	if r.Per == spec.PerRequest {
		p.ofOtherMethods = append(p.ofOtherMethods, m)
	}
}

// needsFormMethod reports whether the request is a POST whose form could name a method for which the policy has a
// pattern on this path. Other forms stay unread, because some integrations must fetch a body first.
func (plan *Plan) needsFormMethod() bool {
	l := &plan.lookup
	return l.Initials&l.Overridable != 0 && l.Request.Method == http.MethodPost && l.Request.HasSmallForm() && plan.hasOtherMethod()
}

// HasOtherMethod reports whether the policy has a pattern on the path of a POST that only another method can match.
// It is no method, because those of a Policy are documented.
func HasOtherMethod(p *Policy, r *request.Request) bool {
	var plan Plan
	plan.Begin(p, r, 1)
	defer plan.lookup.End()
	return plan.hasOtherMethod()
}

func (plan *Plan) hasOtherMethod() bool {
	l := &plan.lookup
	for _, m := range plan.policy.ofOtherMethods {
		for i := range l.Targets {
			if m.MatchURL(&l.Targets[i], l.IgnoreCase) != pattern.Unmatched {
				return true
			}
		}
	}
	return false
}
