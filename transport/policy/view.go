package policy

import (
	"bytes"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// Operator commands, the quota page and the customer page all show how a caller's next request
// would be counted. This file derives that from the code that plans real requests. The plan's
// lookup tracks which parts of the request are unknown.

// Terms says how one rule counts the next request of a caller.
type Terms struct {
	Policy, Rule, Key string
	// Cost is the number of hits of a request. If it depends on the request, it is the default. Under
	// `reserve: false` it is 1, which is all that a request needs to pass.
	Cost int64
	// Value is the hash of the value that the rule's distinct limits count, or 0 if it is not known.
	Value bucket.JobID
	// Conditional reports that the rule's `when` depends on something that is not known.
	Conditional bool
	// DependsOn names the attribute that sets the limit, if its value is not known. The peek then
	// has the rule's `at_most`.
	DependsOn string
	// UnknownRenewal reports that the caller's billing day comes with each request. The peek then
	// has calendar months, and only a counter with hits knows when it resets.
	UnknownRenewal bool
	// Limits are those that the policy gives the caller, without an operator's override.
	Limits []transport.Limit
	// Until is when the policy file's override that has set Limits ends, or zero.
	Until time.Time
	// Fair reports that tenants share the rule's limits.
	Fair bool
	// AfterAddress reports that the rule prefers the client's address to Key. It then counts by Key
	// only if a check has no address.
	AfterAddress bool
}

// A View is the check that one rule makes for a caller's next request.
type View struct {
	Terms
	Rule  *Rule
	Parts callers.Key
	Check transport.Check // without limits if the caller is exempt or unlimited

	override *override // the one in the policy file that applies, or nil
}

// Views returns the views of all rules that may count the caller, in file order.
func (plan *Plan) Views(now bucket.Instant) (list []View) {
	p, l := plan.policy, &plan.lookup
	for _, rule := range p.requestRules {
		if (rule.Otherwise && !plan.mayBeLeftToOtherwise(rule.Per)) || !l.AllHold(rule.When, nil, callers.Possibly) {
			continue
		}
		if v := plan.view(rule, now); v != nil {
			list = append(list, *v)
		}
	}
	return list
}

// ViewOf returns the view of one rule for the caller with a key, whatever the rule's conditions. It returns nil
// unless the rule counts by that key.
func (p *Policy) ViewOf(ruleName, key string, now bucket.Instant) *View {
	rule := p.RuleNamed(ruleName)
	if !slices.Contains(p.requestRules, rule) {
		return nil
	}
	plan := p.AssumeCustomer(key, now)
	if plan == nil {
		return nil
	}
	defer plan.lookup.End()
	if v := plan.view(rule, now); v != nil && v.Key == key {
		return v
	}
	return nil
}

// view returns the view of a rule, or nil if the caller has none of its keys.
func (plan *Plan) view(rule *Rule, now bucket.Instant) *View {
	p, l := plan.policy, &plan.lookup
	c, ok := plan.contribution(rule, nil, now)
	if !ok {
		return nil
	}
	key := &plan.keys[c.key]
	v := &View{Rule: rule, Parts: c.by.Parts, Terms: Terms{Policy: p.Name, Rule: rule.Name, Key: string(key.text)}}
	v.override = c.override()
	if v.override != nil {
		v.Until = v.override.Until
	}
	v.Fair, v.AfterAddress = rule.Fair != nil, p.prefersAddress(rule, c.by)
	v.Conditional = slices.ContainsFunc(rule.When, func(c callers.Condition) bool { return l.IsUnknown(c.Attribute) })
	exempt := l.ExemptsCaller(p.allExempt) || l.ExemptsCaller(rule.Exempt) || (rule.Otherwise && l.ExemptsCaller(p.otherwiseExempt))
	if exempt || len(c.limits) == 0 {
		v.Check.Key = bytes.Clone(key.text)
		return v
	}
	if rule.Quota != nil && c.source.kind == fromRule && l.IsUnknown(rule.Quota.From) {
		v.DependsOn = l.Attributes[rule.Quota.From].Name
		c.combination = rule.newCombination(rule.quotaLimits(rule.Quota.AtMost.Count)).renewing(c.billingDay)
	}
	v.UnknownRenewal = rule.Renewal != nil && l.IsUnknown(rule.Renewal.From)
	added := plan.priced(c, nil)
	plan.include(added)
	if !added.limits[0].IsBlock() && !plan.knowsCost(rule) {
		added.cost = rule.Cost.HitsOrOne()
	}
	plan.addCheck(key, added.combination, &added)
	v.Check = plan.Checks[len(plan.Checks)-1]
	v.Check.Key = bytes.Clone(key.text)
	v.Check.Tenant = plan.knownTenant(rule.Fair, v.Check.Tenant)
	v.Cost, v.Limits = v.Check.Hits, added.limits
	if rule.Outcomes.NoReserve && !hasBlocked(v.Check.Limits) {
		v.Cost = 1 // the request passes while one hit remains
	}
	if !slices.ContainsFunc(rule.Distinct.Parts, l.IsUnknown) {
		v.Value = v.Check.Value
	}
	if v.DependsOn != "" && v.Check.Limits[0].Text != added.limits[0].Text {
		v.DependsOn = "" // an operator has set the limit
	}
	return v
}

// prefersAddress reports whether a rule lists a key before by that needs only the client's address.
func (p *Policy) prefersAddress(rule *Rule, by *callers.Alternative) bool {
	needsMore := func(attribute int) bool { return attribute != callers.IPAttribute && !p.identity.IsNetwork(attribute) }
	for i := range rule.Alternatives {
		key := &rule.Alternatives[i]
		if key == by {
			break
		}
		if len(key.Parts) > 0 && !slices.ContainsFunc(key.Parts, needsMore) {
			return true
		}
	}
	return false
}

// knowsCost reports whether a rule's cost follows from what is known of the caller.
func (plan *Plan) knowsCost(rule *Rule) bool {
	if rule.Cost.From.Expr == nil {
		return false
	}
	_, err := plan.lookup.Evaluate(&rule.Cost.From, nil)
	return err == nil
}

// AppendPeeks appends a peek at each limit of the view.
func (v *View) AppendPeeks(all []transport.Check) []transport.Check {
	if len(v.Check.Limits) > 0 {
		from := len(all)
		all = AppendPeeks(all, v.Rule, v.Check.Key, v.Check.Limits)
		for i := range all[from:] {
			all[from+i].Tenant, all[from+i].FormerKey = v.Check.Tenant, v.Check.FormerKey
		}
		return all
	}
	none := transport.Limit{Policy: v.Policy, Rule: v.Terms.Rule, Text: spec.Unlimited, Shadow: v.Rule.Shadow}
	none.Role = transport.RoleUnlimited
	return append(all, transport.Check{Key: v.Check.Key, Limits: []transport.Limit{none}})
}

// AssumeCustomer returns a plan that knows a key and its rows in the tables, or nil if the key is not
// one of this policy. The caller must end its lookup.
func (p *Policy) AssumeCustomer(key string, now bucket.Instant) *Plan {
	name, ok := p.identity.ParseName(key)
	if !ok {
		return nil
	}
	plan, named := p.Assume(name, false, now)
	plan.lookup.ConsultTables(named)
	return plan
}

// Empty resolves addresses when no policy is loaded.
var Empty = func() *Policy {
	p := newPolicy("")
	p.compile()
	return p
}()

// Assume returns a plan for a hypothetical request that has only the named attributes. See
// callers.Lookup.Assume.
func (p *Policy) Assume(name []callers.NamePart, anySource bool, now bucket.Instant) (*Plan, *callers.Assumed) {
	plan := new(Plan)
	plan.Begin(p, &request.Request{}, 1)
	plan.lookup.Now = now
	return plan, plan.lookup.Assume(name, anySource)
}

// DescriptorView returns the view of the rule for a key that is a descriptor, or nil.
func (p *Policy) DescriptorView(text string, now bucket.Instant) *View {
	entries, err := ParseDescriptor(text)
	if err != nil {
		return nil
	}
	var plan Plan
	plan.Begin(p, &request.Request{Descriptor: entries}, 1)
	defer plan.lookup.End()
	plan.lookup.Now = now
	plan.lookup.Hashed = true
	plan.lookup.Assume(nil, false)
	if rule := plan.matchDescriptor(); rule != nil {
		return plan.view(rule, now)
	}
	return nil
}

func AppendPeeks(all []transport.Check, rule *Rule, key []byte, limits []transport.Limit) []transport.Check {
	for i := range limits {
		all = append(all, transport.Check{Key: key, Limits: limits[i : i+1], Unavailable: rule.failureMode(), OnSplit: rule.OnSplit})
	}
	return all
}
