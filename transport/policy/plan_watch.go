package policy

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/policy/watch"
)

// This file tells package watch what plans do.

// Watch makes the policy count its requests from now on, unless it does already. If one of the policies that it replaces
// is the same, it goes on with the counts of that.
func (p *Policy) Watch(now time.Time, replaced ...*Policy) {
	if p.watch.Load() != nil {
		return
	}
	w := watch.New(&p.spec, now)
	for _, old := range replaced {
		// A digest ignores the order in the file, on which the layout depends.
		if kept := old.watch.Load(); kept != nil && kept.HasLayoutOf(w) && old.Digest() == p.Digest() {
			w = kept
		}
	}
	p.watch.CompareAndSwap(nil, w)
}

// Evidence returns the outline of a watched policy, and what its requests have shown. The outline must not be modified.
func (p *Policy) Evidence() (*findings.Outline, *evidence.Counts) {
	w := p.watch.Load()
	return w.Outline(), w.Counts(&p.spec)
}

// IgnoredHeaders returns the findings about headers that identify callers, but never come from a trusted proxy.
func (p *Policy) IgnoredHeaders() []findings.Finding {
	w := p.watch.Load()
	if w == nil || !w.AwaitsTrustedHeader() {
		return nil
	}
	all := findings.Find(w.Outline(), evidence.Merge(w.Counts(&p.spec)), findings.Enough)
	return slices.DeleteFunc(all, func(f findings.Finding) bool { return f.Kind != findings.OfHeader })
}

// watchOf returns nil unless the rule's requests are counted.
func (p *Policy) watchOf(rule *Rule) *watch.Watch {
	if w := p.watch.Load(); w != nil && p.hasRule(rule) {
		return w
	}
	return nil
}

// hasRule is false for the pseudo-rule transport.Inline.
func (p *Policy) hasRule(r *Rule) bool { return r.Index < len(p.rules) && p.rules[r.Index] == r }

func (plan *Plan) pickSample() {
	if w := plan.policy.watch.Load(); w != nil {
		if weight := w.Pick(&plan.lookup); weight > 0 {
			plan.takeSample(w, weight)
		}
	}
}

func (plan *Plan) takeSample(w *watch.Watch, weight uint32) {
	r := watch.Request{Policy: &plan.policy.spec, Lookup: &plan.lookup, ExemptBy: plan.exemptBy, IsByAddress: plan.countsByAddress()}
	w.Note(r, weight, &plan.sample)
}

// countsByAddress reports whether a rule counts the request by the client's address or network.
func (plan *Plan) countsByAddress() bool {
	isByAddress := func(c contribution) bool { return slices.ContainsFunc(c.by.Parts, plan.policy.identity.IsNetwork) }
	return slices.ContainsFunc(plan.applied, isByAddress)
}

// Count adds the plan's request to the counts of its policy, if that is watched. status is that of the application's
// response, or 0 if there is none or the integration does not see it.
func (plan *Plan) Count(status int) {
	if w := plan.policy.watch.Load(); w != nil {
		countRequest(w, []*Plan{plan}, status)
	}
}

// CountDescriptors is like Plan.Count, for a request of Envoy that has a plan for each descriptor.
func (p *Policy) CountDescriptors(plans []*Plan) {
	if w := p.watch.Load(); w != nil && len(plans) > 0 {
		countRequest(w, plans, 0)
	}
}

func countRequest(w *watch.Watch, plans []*Plan, status int) {
	coverage := watch.NoRule
	for _, plan := range plans {
		plan.countRules(w, status)
		if plan.stream != nil { // a message is no request
			return
		}
		w.CountEvidence(&plan.lookup, &plan.sample, status)
		coverage = max(coverage, plan.coverage())
	}
	w.CountRequest(coverage, status)
}

func (plan *Plan) coverage() watch.Coverage {
	switch {
	case len(plan.applied)+len(plan.withoutKey)+len(plan.unlimited) > 0:
		return watch.UnderRule
	case plan.exemptBy != nil && plan.exemptBy.Rule == "":
		return watch.Exempt
	}
	return watch.NoRule
}

func (plan *Plan) countRules(w *watch.Watch, status int) {
	for i := range plan.applied {
		c := &plan.applied[i]
		if !plan.policy.hasRule(c.rule) {
			continue
		}
		w.CountKey(&c.rule.Rule, c.by, c.unreadable)
		w.CountResponse(&c.rule.Rule, &plan.sample, status)
	}
	for _, rule := range plan.withoutKey {
		w.CountKeyless(&rule.Rule, &plan.sample)
	}
	for i := range plan.unlimited {
		if rule := plan.policy.byName[plan.unlimited[i].Rule]; plan.policy.hasRule(rule) {
			w.CountUnlimited(&rule.Rule)
		}
	}
}

// findingsOf returns what the plan's request alone shows, unless the policy's traffic proves otherwise.
func (plan *Plan) findingsOf() []findings.Finding {
	p := plan.policy
	own := watch.New(&p.spec, time.Time{})
	plan.takeSample(own, 1)
	countRequest(own, []*Plan{plan}, 0)
	return own.FindingsOfOne(&p.spec, p.watch.Load())
}
