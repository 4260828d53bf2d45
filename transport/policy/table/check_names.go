package table

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file compares the values of a column with those that the rules name. A value that no rule names is often
// correct: `when: { status: suspended }` need not name `active`. So a warning needs a further reason.

// checkNames warns of values that seem meant for a rule which they do not match, at the first row that has each.
// It needs only the column's index, so it can review a version again when the rules have changed.
func (c *columnReader) checkNames() {
	uses := &c.Uses
	names := uses.names()
	isNamed := func(value string) bool { return slices.Contains(names, value) || uses.matches(value) }
	hasNamed := false
	namesRest := false             // a value is the name of a rule for the rest, as free often is
	missing := slices.Clone(names) // those that no row has
	for _, cell := range c.eachValue() {
		if value := c.Attribute.normalizeCase(cell); isNamed(value) {
			hasNamed = true
			missing = slices.DeleteFunc(missing, func(name string) bool { return name == value })
		} else if slices.Contains(uses.Fallbacks, value) {
			namesRest = true
		}
	}
	spellings := map[string]string{}
	for _, name := range names {
		spellings[essenceOf(name)] = name
	}
	isBoolean := namesOnlyBooleans(names)
	needsName := namesRest || uses.needsEveryValueNamed(hasNamed)
	for i, cell := range c.eachValue() {
		value := c.Attribute.normalizeCase(cell)
		if (len(names) == 0 && !tablefile.IsFormulaError(cell)) || isNamed(value) {
			continue
		}
		essence := essenceOf(value)
		_, hasTruth := truthOf(value)
		switch {
		case tablefile.IsFormulaError(cell):
			c.reportValue(yamlfile.Warning, i, "repair the formula and export the sheet again", "%s is a spreadsheet error", c.quote(cell))
		case essence != "" && spellings[essence] != "": // so it is no secret
			c.reportValue(yamlfile.Warning, i, "use one spelling; lower: true on the attribute ignores case",
				"no rule names the value %s; the policy has %s", yamlfile.Quote(cell), yamlfile.Quote(spellings[essence]))
		case uses.Identifies || len(uses.Expressions) > 0: // only conditions list their values in full
		case slices.Contains(uses.Fallbacks, value), isBoolean && hasTruth:
		case isBoolean:
			c.reportValue(yamlfile.Warning, i, "write true or false, or leave the cell empty", "%s is neither true nor false", c.quote(cell))
		case needsName || isRenamed(essence, missing):
			c.reportValue(yamlfile.Warning, i, "name it in a `when`, or leave the cell empty; the rules name: "+strings.Join(names, ", "),
				"no rule names the value %s", c.quote(cell))
		}
	}
}

// essenceOf returns the same text for all spellings of a value.
func essenceOf(value string) string {
	switch truth, ok := truthOf(value); {
	case !ok:
		return tablefile.Fold(value)
	case truth:
		return "true"
	}
	return "false"
}

// needsEveryValueNamed reports whether any value without a name is a likely mistake. hasNamed says that a row has
// a value which the rules name.
func (u *Uses) needsEveryValueNamed(hasNamed bool) bool {
	// With a rule for the rest, such as { plan: { not: pro } }, the mistake is that everyone is the rest.
	if u.HasOtherwise || slices.ContainsFunc(u.Conditions, func(c Condition) bool { return c.Not && len(c.Values) > 0 }) {
		return !hasNamed
	}
	// With one rule for free and one for pro, a third plan has no limit.
	var classes []string
	for _, c := range u.Conditions {
		if len(c.Values) > 0 {
			classes = yamlfile.AppendUnique(classes, strings.Join(c.Values, "\n"))
		}
	}
	return len(classes) > 1
}

// isRenamed reports whether a value resembles a name that no row has, as professional does pro.
func isRenamed(essence string, missing []string) bool {
	const shortestName = 3
	return slices.ContainsFunc(missing, func(name string) bool {
		name = tablefile.Fold(name)
		return len(name) >= shortestName && strings.HasPrefix(essence, name)
	})
}
