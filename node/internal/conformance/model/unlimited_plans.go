package model

import (
	"regexp"
	"slices"
	"strings"
)

// This file has the rules with `limits: unlimited` and a condition ("Unlimited plans" in docs/reference/policy.md).

// sparesARule reports whether an unlimited rule leaves some rule in force.
func (p *Policy) sparesARule(plan *Rule) bool {
	isPlan := len(plan.When) > 0 || plan.WhenCEL != ""
	return isPlan && slices.ContainsFunc(p.Rules, func(rule Rule) bool { return p.spares(plan, &rule) })
}

func (p *Policy) spares(plan, rule *Rule) bool {
	if rule.Unlimited || rule.Otherwise || len(rule.Descriptor) > 0 || (len(plan.Match) > 0 && !rule.Blocked && rule.hasRoutesOf(plan)) {
		return false
	}
	isShared := func(a Pattern) bool { return slices.ContainsFunc(plan.Match, a.overlaps) }
	if len(plan.Match) > 0 && len(rule.Match) > 0 && !slices.ContainsFunc(rule.Match, isShared) {
		return false
	}
	mayBeSpecial := len(rule.Match) > 0 && (p.countsAnonymous(rule) || !rule.coversAPI())
	return p.protects(rule) || (mayBeSpecial && slices.ContainsFunc(p.Rules, func(wide Rule) bool {
		isGeneral := !wide.Unlimited && !wide.Shadow && !p.protects(&wide) && len(wide.Descriptor) == 0 && wide.PerMessage == rule.PerMessage
		isWider := wide.Otherwise || (wide.hasRoutesOf(rule) && !rule.hasRoutesOf(&wide))
		if !isGeneral || p.countsAnonymous(&wide) == p.countsAnonymous(rule) {
			return isGeneral && isWider
		}
		return p.countsAnonymous(rule) && !rule.hasRoutesOf(&wide)
	}))
}

func (p *Policy) protects(r *Rule) bool {
	locksOut := len(r.Lockout) > 0 && len(withoutConcurrency(r.ownLimits())) > 0
	isLogin := len(r.Match) > 0 && ((locksOut && !r.coversAPI()) || (r.Outcomes != nil && p.countsAnonymous(r)))
	return r.Blocked || isLogin || (r.Outcomes != nil && !r.Outcomes.count(200))
}

var wholeAPI = regexp.MustCompile(`^/((api|apis|rest|v\d\d?)/)*$`)

func (r *Rule) coversAPI() bool {
	return slices.ContainsFunc(r.Match, func(m Pattern) bool { return wholeAPI.MatchString(m.Path) })
}

// countsAnonymous reports whether the first key of a rule has nothing but addresses and fields of the body.
func (p *Policy) countsAnonymous(rule *Rule) bool {
	isAnonymous := func(s Source) bool { return s.Kind == FromNetwork || s.Kind == FromJSON || s.Kind == FromForm }
	return !slices.ContainsFunc(strings.Split(p.keysOf(rule)[0], "+"), func(name string) bool {
		return name != "ip" && name != Everyone && !slices.ContainsFunc(p.Attribute(name).Sources, isAnonymous)
	})
}

// hasRoutesOf reports whether a rule matches every route that another does.
func (r *Rule) hasRoutesOf(other *Rule) bool {
	if r.Otherwise || len(r.Match) == 0 || slices.Contains(r.Match, Pattern{Path: "/"}) {
		return !r.Otherwise
	}
	isMissing := func(q Pattern) bool {
		return !slices.ContainsFunc(r.Match, func(p Pattern) bool { return p.contains(q) })
	}
	return len(other.Match) > 0 && !slices.ContainsFunc(other.Match, isMissing)
}

// overlaps reports whether some request matches both patterns. Of two generated paths, one then contains the other.
func (p Pattern) overlaps(q Pattern) bool {
	mayAgree := func(a, b string) bool { return a == "" || b == "" || a == b }
	a, b := Pattern{Path: p.Path}, Pattern{Path: q.Path}
	return mayAgree(p.Method, q.Method) && mayAgree(p.Host, q.Host) && (a.contains(b) || b.contains(a))
}

// contains reports whether p matches every request that q does.
func (p Pattern) contains(q Pattern) bool {
	hasMethod := p.Method == "" || p.Method == q.Method || (p.Method == "GET" && q.Method == "HEAD")
	if !hasMethod || (p.Host != "" && p.Host != q.Host) {
		return false
	}
	own, others := strings.Split(p.Path, "/"), strings.Split(q.Path, "/")
	isOpen := func(segments []string, i int) bool {
		return i == len(segments)-1 && (segments[i] == "" || strings.HasSuffix(segments[i], "...}"))
	}
	for i, segment := range own {
		switch {
		case i >= len(others):
			return false
		case isOpen(own, i):
			return true
		case isOpen(others, i), segment != others[i] && !strings.HasPrefix(segment, "{"):
			return false
		}
	}
	return len(own) == len(others)
}

// planOf returns the first plan that applies under a method, spares some rule, and is accepted. It returns nil if there is none.
func (r evaluation) planOf(method string, accepts func(plan *Rule) bool) *Rule {
	for i := range r.policy.Rules {
		plan := &r.policy.Rules[i]
		if !plan.Unlimited || plan.Otherwise || len(plan.Descriptor) > 0 || !r.policy.sparesARule(plan) {
			continue
		}
		if selected, ok := r.selectedBy(plan, method); ok && selected.mustApply(plan) && accepts(plan) {
			return plan
		}
	}
	return nil
}

// isExemptFrom reports whether the rule's `exempt`, or an unlimited plan, exempts the request from a rule.
func (r evaluation) isExemptFrom(rule *Rule) bool {
	lifts := func(plan *Rule) bool { return !r.policy.spares(plan, rule) }
	return !slices.ContainsFunc(r.methods(), func(method string) bool {
		return !r.isExemptAs(rule.Exempt, method) && r.planOf(method, lifts) == nil
	})
}

// chargesOfPlan returns the unlimited plan that reports the request, if there is one.
func (r evaluation) chargesOfPlan() []charge {
	isAny := func(*Rule) bool { return true }
	if r.request.frame != nil || slices.ContainsFunc(r.methods(), func(method string) bool { return r.planOf(method, isAny) == nil }) {
		return nil
	}
	return []charge{{rule: r.planOf(r.request.Method, isAny), unlimited: true}}
}
