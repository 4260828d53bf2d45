package policy

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/table"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// A TableInfo describes a table that a policy has read.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type TableInfo = callers.TableInfo

// Tables returns the tables that the policy uses, sorted by name.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) Tables() []TableInfo { return slices.Clone(p.tables) }

// TableText converts a table to UTF-8, exactly as [ParseAll] does. Use it to send a table as JSON,
// which cannot carry UTF-16 or Windows-1252.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func TableText(src []byte) string {
	text, _ := table.Text(src)
	return text
}

// tableLine returns a text such as `table customers: 120 rows from customers.csv`.
func tableLine(t TableInfo) string {
	line := fmt.Sprintf("table %s: %s from %s", t.Name, yamlfile.Plural(t.Rows, "row"), t.File)
	if t.Comments > 0 {
		line += ", " + yamlfile.Plural(t.Comments, "comment") + " skipped"
	}
	return yamlfile.Printable(line)
}

// usesOf collects how the policy uses an attribute, which decides what a table may have for it.
func (p *Policy) usesOf(attribute int) callers.AttributeUses {
	var uses callers.AttributeUses
	addConditions := func(list []callers.Condition) {
		for _, c := range list {
			if c.Attribute == attribute {
				uses.Conditions = append(uses.Conditions, c)
			}
		}
	}
	addSources := func(sources []request.Source) {
		reads := func(s request.Source) bool { return s.Kind == request.FromAttribute && s.Attribute == attribute }
		for _, s := range sources {
			for i, of := range s.Of {
				isConverted := of.Kind == request.FromAttribute && s.Expr.Inputs[i].AsTime
				uses.Timestamp = uses.Timestamp || (isConverted && p.takesValueOf(of.Attribute, attribute))
			}
			if s.Kind == request.FromTable && s.Attribute == attribute {
				uses.Identifies = true
			} else if slices.ContainsFunc(s.Of, reads) {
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
		addConditions(r.when)
		addSources(r.cost.Value.Sources)
		addSources([]request.Source{r.cost.Response.Expr})
		for _, e := range r.exempt {
			addConditions(e.When)
		}
		for _, o := range r.overrides {
			addConditions(o.match)
		}
		if slices.ContainsFunc(r.keys, func(k callers.Key) bool { return slices.Contains(k, attribute) }) {
			uses.Identifies = true
		}
		if r.renewal != nil && p.takesValueOf(r.renewal.from, attribute) {
			uses.BillingDay = true
		}
		if r.fair != nil && r.fair.weight != noWeight && p.takesValueOf(r.fair.weight, attribute) {
			uses.Weight = true
		}
		if r.quota != nil && p.takesValueOf(r.quota.from, attribute) {
			uses.AtMost = r.quota.atMost.Text
		}
		if !slices.ContainsFunc(r.when, func(c callers.Condition) bool { return c.Attribute == attribute && !c.Not && !c.Absent }) {
			uses.Fallbacks = append(uses.Fallbacks, r.name)
		}
	}
	return uses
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
