package policy

import (
	"errors"
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A table that has never been loaded is not an empty one, which would put every customer on the free plan. Its
// attributes cannot be read, so each rule that they could select matches. Such a rule is left out, and its
// failure_mode says whether the request goes on under the other rules.

// An unloadedTableError is the error of a request whose rules need a table that has never been loaded.
type unloadedTableError struct {
	table string
	mode  transport.Mode
}

func (e unloadedTableError) Error() string {
	return "policy: the table " + e.table + " has not been loaded"
}

func (e unloadedTableError) failureMode() transport.Mode { return e.mode }

// CountPassed notes that a request goes on although its plan has failed with this error.
func (p *Policy) CountPassed(err error) {
	if _, ok := errors.AsType[unloadedTableError](err); ok {
		p.passedWithoutTable.Add(1)
	}
}

// TakePassedWithoutTable returns how many such requests have lacked a table since the last call.
func (p *Policy) TakePassedWithoutTable() int64 { return p.passedWithoutTable.Swap(0) }

// skipForTable reports whether a matching rule must be left out for that reason, and records the error.
// The failure is Stint's own, so the rule claims the paths that it matches.
func (plan *Plan) skipForTable(rule *Rule, m *pattern.Pattern, paths pathSet) bool {
	name := plan.unloadedTableOf(rule, m)
	if name == "" {
		return false
	}
	if r := plan.reasons; r != nil {
		r.OfRule[rule.Index] += "; but the table " + yamlfile.Printable(name) + " has not been loaded, so failure_mode applies"
	}
	if !rule.Shadow && !plan.policy.IsInShadow(rule) {
		plan.tableErr = moreSevere(plan.tableErr, unloadedTableError{name, rule.Mode})
	}
	if rule.DisplacesOtherwise() {
		plan.claimed |= paths
	}
	return true
}

// unloadedTableOf returns the name of an unloaded table that says whether or how a rule counts the request, or "".
func (plan *Plan) unloadedTableOf(rule *Rule, m *pattern.Pattern) string {
	p, l := plan.policy, &plan.lookup
	attributes := slices.Concat(attributesOf(rule.When), rule.Distinct.Parts, rule.Fair.Attributes())
	for _, a := range rule.Alternatives {
		attributes = append(attributes, a.Parts...)
		if _, isComplete := l.AppendKey(nil, &a, m, false); isComplete { // later keys are not used
			break
		}
	}
	if rule.Quota != nil {
		attributes = append(attributes, rule.Quota.From)
	}
	if rule.Renewal != nil {
		attributes = append(attributes, rule.Renewal.From)
	}
	for _, attribute := range attributes {
		if name := l.UnloadedTableOf(attribute, m); name != "" {
			return name
		}
	}
	exemptions := slices.Concat(rule.Exempt, p.allExempt)
	if rule.Otherwise {
		exemptions = append(exemptions, p.otherwiseExempt...)
	}
	for _, e := range exemptions {
		by, fit := l.BestFit(e.Patterns, e.When, callers.Possibly)
		for _, attribute := range attributesOf(e.When) {
			if name := l.UnloadedTableOf(attribute, by); fit == pattern.Exact && name != "" {
				return name
			}
		}
	}
	return l.UnloadedTableIn(slices.Concat(rule.Cost.Value.Sources, []request.Source{rule.Cost.Response.Expr}), m)
}

func attributesOf(conditions []callers.Condition) (attributes []int) {
	for _, c := range conditions {
		attributes = append(attributes, c.Attribute)
	}
	return attributes
}
