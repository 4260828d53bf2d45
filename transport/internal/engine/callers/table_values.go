package callers

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/internal/engine/table"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// This file checks the values in a table against the rules that use them.

// AttributeUses says how the rules of a policy use an attribute.
type AttributeUses struct {
	Conditions  []Condition // those that compare it
	Expressions []string    // the texts of those that read it
	Fallbacks   []string    // the names of the rules that apply without naming any of its values
	Identifies  bool        // it is in a key or selects a row, so most values are not named anywhere
	AtMost      string      // the `at_most` of a limit that is taken from it, or ""
	BillingDay  bool        // a rule has it in `renews_on`
	Timestamp   bool        // an expression converts it with timestamp()
	Weight      bool        // a rule has it as the weight of `fair`
}

func (c *tableColumn) checkValues(uses AttributeUses) {
	a := &c.d.Callers.Attributes[c.attribute]
	if a.Secret {
		return
	}
	if c.value == noColumn {
		c.checkListed(uses)
		return
	}
	converts := func(function string) bool {
		call := regexp.MustCompile(`\b` + function + `\(\s*(?:` + a.Name + `\b|attr\[.` + a.Name + `.\])`)
		return slices.ContainsFunc(uses.Expressions, call.MatchString)
	}
	integers := converts("u?int")
	hasNumbers := uses.AtMost != "" || uses.Weight || integers || converts("double")
	hasDates := uses.BillingDay || uses.Timestamp
	if hasNumbers {
		c.readNumbers(uses, integers)
	}
	if hasDates {
		c.readDates(uses)
	}
	if !hasNumbers && !hasDates {
		c.checkNames(uses)
	}
}

var stringLiteral = regexp.MustCompile(`"([^"\\]*)"|'([^'\\]*)'`)

// checkListed refuses a source without `column` if the rules expect other values of it.
func (c *tableColumn) checkListed(uses AttributeUses) {
	a := &c.d.Callers.Attributes[c.attribute]
	expectsOthers := len(a.Sources) == 1 && slices.ContainsFunc(uses.Conditions, func(when Condition) bool {
		return slices.ContainsFunc(when.Values, func(value string) bool { return value != listed && value != "*" })
	})
	if expectsOthers || uses.AtMost != "" || uses.Weight || uses.BillingDay {
		c.d.Errorf(c.at, "name the column, or test for a row with { "+a.Name+": true } and for none with { "+a.Name+": ~ }",
			"table %s: column is missing, so %s is either true or absent", yamlfile.Quote(c.file.Name), a.Name)
	}
}

// checkNames warns of values that no rule names, at the first row that has each.
func (c *tableColumn) checkNames(uses AttributeUses) {
	names := uses.names()
	spellings := map[string]string{}
	for _, name := range names {
		spellings[table.Fold(name)] = name
	}
	// Only conditions list their values in full.
	namesAll := len(names) > 0 && !uses.Identifies && len(uses.Expressions) == 0
	seen := map[string]bool{"": true}
	for _, e := range c.entries {
		cell := e.row.Cell(c.value)
		value := c.d.normalizeCase(c.attribute, cell)
		if seen[value] {
			continue
		}
		seen[value] = true
		if slices.Contains(names, value) || uses.matches(value) {
			continue
		}
		folded, shown := table.Fold(value), yamlfile.Quote(cell)
		switch {
		case table.IsFormulaError(cell):
			c.report(yamlfile.Warning, e.row, c.value, "repair the formula and export the sheet again", "%s is a spreadsheet error", shown)
		case folded != "" && spellings[folded] != "":
			c.report(yamlfile.Warning, e.row, c.value, "use one spelling; lower: true on the attribute ignores case",
				"no rule names the value %s; the policy has %s", shown, yamlfile.Quote(spellings[folded]))
		case namesAll && !slices.Contains(uses.Fallbacks, value):
			c.report(yamlfile.Warning, e.row, c.value, "name it in a `when`, or leave the cell empty; the rules name: "+strings.Join(names, ", "),
				"no rule names the value %s", shown)
		}
	}
}

// names returns the values in conditions, and the string literals in expressions.
func (u *AttributeUses) names() []string {
	var names []string
	for _, c := range u.Conditions {
		names = yamlfile.AppendUnique(names, c.Values...)
	}
	for _, text := range u.Expressions {
		for _, m := range stringLiteral.FindAllStringSubmatch(text, -1) {
			names = yamlfile.AppendUnique(names, cmp.Or(m[1], m[2]))
		}
	}
	return names
}

// matches reports whether a value fits a pattern in a condition, such as trial*.
func (u *AttributeUses) matches(value string) bool {
	for _, c := range u.Conditions {
		if slices.ContainsFunc(c.Matchers, func(m Matcher) bool { return m.Pattern.Matches([]byte(value)) }) {
			return true
		}
	}
	return false
}
