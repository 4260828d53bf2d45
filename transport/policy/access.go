package policy

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// This file lets the views and tools read a policy and a plan. They must not modify what they get.

// Spec returns what the policy says, for code that needs no plan.
func (p *Policy) Spec() *spec.Policy { return &p.spec }

// Identity returns how the policy identifies callers.
func (p *Policy) Identity() *callers.Config { return &p.identity }

// Rules returns all rules, in file order.
func (p *Policy) Rules() []*Rule { return p.rules }

// RequestRules returns the rules that have limits and no descriptor.
func (p *Policy) RequestRules() []*Rule { return p.requestRules }

// EnforcedRules returns those of RequestRules that count requests, and are not shadow rules in the file.
func (p *Policy) EnforcedRules() []*Rule { return p.rulesPer[spec.PerRequest].enforced }

// RuleNamed returns the rule of this name, or nil.
func (p *Policy) RuleNamed(name string) *Rule { return p.byName[name] }

// Exempt returns the entries of the policy's `exempt`.
func (p *Policy) Exempt() []callers.Exemption { return p.exempt }

// AllExempt returns what exempts a request from the whole policy, including unlimited rules.
func (p *Policy) AllExempt() []callers.Exemption { return p.allExempt }

// OtherwiseExempt returns what exempts a request from the rules with `match: otherwise`.
func (p *Policy) OtherwiseExempt() []callers.Exemption { return p.otherwiseExempt }

// Denied returns the denial of the rules that have none of their own.
func (p *Policy) Denied() *response.Denied { return &p.denied }

// Renderer returns the compiled headers and denials.
func (p *Policy) Renderer() *response.Renderer { return &p.renderer }

// Shown returns the attributes that templates show.
func (p *Policy) Shown() []int { return p.shown }

// TimeZone returns where calendar days, weeks and months start.
func (p *Policy) TimeZone() bucket.TimeZone { return p.timeZone }

// QuotaPath returns the path of `quota_page`, or "".
func (p *Policy) QuotaPath() string { return p.quotaPage }

// CustomerPage returns the section customer_page.
func (p *Policy) CustomerPage() *CustomerPage { return &p.customerPage }

// Lookup returns the attributes of the plan's request.
func (plan *Plan) Lookup() *callers.Lookup { return &plan.lookup }

// Settlings is parallel to Checks. It is empty without a Job.
func (plan *Plan) Settlings() []Settling { return plan.settlings }

// SettledRules returns the rules that the response to the plan's request settles.
func (plan *Plan) SettledRules() (rules []*Rule) {
	for i := range plan.applied {
		c := &plan.applied[i]
		if c.settling != nil && (c.settling.Spelling == nil || c.rule.settling != nil) { // a spelling is no setting of the rule
			rules = append(rules, c.rule)
		}
	}
	return rules
}

// UnlimitedPlans returns the rules with `limits: unlimited` that are neither in AllExempt nor in OtherwiseExempt,
// because they spare some rule.
func (p *Policy) UnlimitedPlans() []callers.Exemption { return p.partlyExempt }
