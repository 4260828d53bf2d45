package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/jwt/jwks"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// Tables returns the tables that the policy uses, in the order of their first use. The caller must not modify the list.
func (p *Policy) Tables() []*table.Table { return p.identity.Tables }

// TablesOf returns the tables that some policies use.
func TablesOf(policies ...*Policy) (tables []*table.Table) {
	for _, p := range policies {
		tables = append(tables, p.Tables()...)
	}
	return tables
}

// TableInfos describes the tables that the policy uses, sorted by name.
func (p *Policy) TableInfos() (list []table.Info) {
	for _, t := range p.Tables() {
		list = append(list, t.Info())
	}
	slices.SortFunc(list, func(a, b table.Info) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// TableLine returns a text such as `table customers: 120 rows from customers.csv`.
func (p *Policy) TableLine(t table.Info) string {
	line := fmt.Sprintf("table %s: %s from %s", t.Name, yamlfile.Plural(t.Rows, "row"), t.File)
	entry := p.identity.Tables[slices.IndexFunc(p.identity.Tables, func(entry *table.Table) bool { return entry.Name == t.Name })]
	if o := entry.Origin; o != nil {
		line = fmt.Sprintf("table %s: from %s every %v", t.Name, jwks.Host(o.URL), o.Refresh)
		if entry.Version() != nil && entry.Follower.Load() == nil {
			line += fmt.Sprintf("; %s in the local copy %s", yamlfile.Plural(t.Rows, "row"), o.LocalCopy)
		}
	}
	if t.Comments > 0 {
		line += ", " + yamlfile.Plural(t.Comments, "comment") + " skipped"
	}
	return yamlfile.Printable(line)
}

// usesOf collects how the policy uses an attribute, which decides what a table may have for it.
func (p *Policy) usesOf(attribute int) table.Uses {
	uses := table.Uses{HasOtherwise: slices.ContainsFunc(p.rules, func(r *Rule) bool { return r.Otherwise })}
	addConditions := func(list []callers.Condition) {
		for _, c := range list {
			if c.Attribute == attribute {
				uses.Conditions = append(uses.Conditions, tableCondition(&c))
			}
		}
	}
	addSources := func(sources []request.Source) {
		reads := func(s request.Source) bool { return s.Kind == request.FromAttribute && s.Attribute == attribute }
		for _, s := range sources {
			if s.Kind == request.FromTable {
				uses.Identifies = uses.Identifies || slices.ContainsFunc(s.Of, reads)
				continue
			}
			for i, of := range s.Of {
				if of.Kind == request.FromAttribute && p.takesValueOf(of.Attribute, attribute) {
					uses.Timestamp = uses.Timestamp || s.Expr.Inputs[i].AsTime
					uses.Integer = uses.Integer || converts(s.Name, "u?int", of.Name)
					uses.Double = uses.Double || converts(s.Name, "double", of.Name)
					uses.Duration = uses.Duration || converts(s.Name, "duration", of.Name)
					uses.Bool = uses.Bool || converts(s.Name, "bool", of.Name)
				}
			}
			if slices.ContainsFunc(s.Of, reads) {
				uses.Expressions = append(uses.Expressions, s.Name)
			}
		}
	}
	for _, a := range p.identity.Attributes {
		addSources(a.Sources)
	}
	for _, e := range p.exempt {
		addConditions(e.When)
	}
	for _, r := range p.rules {
		addConditions(r.When)
		addSources(r.Cost.Value.Sources)
		addSources([]request.Source{r.Cost.Response.Expr})
		for _, e := range r.Exempt {
			addConditions(e.When)
		}
		for _, o := range r.Overrides {
			addConditions(o.Match)
		}
		if slices.ContainsFunc(r.Keys, func(k callers.Key) bool { return slices.Contains(k, attribute) }) {
			uses.Identifies = true
		}
		if r.Renewal != nil && p.takesValueOf(r.Renewal.From, attribute) {
			uses.BillingDay = true
		}
		if r.Fair != nil && r.Fair.Weight != spec.NoWeight && p.takesValueOf(r.Fair.Weight, attribute) {
			uses.Weight = true
		}
		if r.Quota != nil && p.takesValueOf(r.Quota.From, attribute) {
			uses.AtMost = r.Quota.AtMost.Text
		}
		if !slices.ContainsFunc(r.When, func(c callers.Condition) bool { return c.Attribute == attribute && !c.Not && !c.Absent }) {
			uses.Fallbacks = append(uses.Fallbacks, r.Name)
		}
	}
	return uses
}

// tableCondition returns what a table needs to know of a condition.
func tableCondition(c *callers.Condition) table.Condition {
	result := table.Condition{Values: c.Values, Not: c.Not}
	for _, m := range c.Matchers {
		result.Patterns = append(result.Patterns, m.Pattern)
	}
	return result
}

// converts reports whether an expression passes an attribute to a function, whose name is a pattern.
func converts(expression, function, attribute string) bool {
	name := regexp.QuoteMeta(attribute)
	return regexp.MustCompile(`\b` + function + `\(\s*(?:` + name + `\b|attr\[.` + name + `.\])`).MatchString(expression)
}

// passesOn matches an expression that only gives an attribute a default.
var passesOn = regexp.MustCompile(`^\s*(?:\w+|attr\[[^\]]+\])(?:\.orValue\([^()]*\))?\s*$`)

// takesValueOf reports whether an attribute is another one, or has its value unchanged.
func (p *Policy) takesValueOf(attribute, other int) bool {
	return attribute == other || slices.ContainsFunc(p.identity.Attributes[attribute].Sources, func(s request.Source) bool {
		return s.Kind == request.FromExpr && passesOn.MatchString(s.Name) && slices.ContainsFunc(s.Of, func(of request.Source) bool {
			return of.Kind == request.FromAttribute && p.takesValueOf(of.Attribute, other)
		})
	})
}
