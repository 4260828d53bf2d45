package callers

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/internal/table"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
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
}

func (c *tableColumn) checkValues(uses AttributeUses) {
	a := &c.d.Callers.Attributes[c.attribute]
	if a.Secret {
		return
	}
	if uses.BillingDay {
		c.checkBillingDays()
		return
	}
	conversion := regexp.MustCompile(`\b(?:u?int|double)\(\s*(?:` + a.Name + `\b|attr\[.` + a.Name + `.\])`)
	if uses.AtMost != "" || slices.ContainsFunc(uses.Expressions, conversion.MatchString) {
		c.readNumbers(uses)
	} else {
		c.checkNames(uses)
	}
}

var (
	unlimitedCell = regexp.MustCompile(`^(?i:unlimited|no limit|infinit[ey]|inf|∞)$`)
	stringLiteral = regexp.MustCompile(`"([^"\\]*)"|'([^'\\]*)'`)
)

// highestCount is more than any `at_most`, which caps it.
const highestCount = "4294967295"

// readNumbers replaces formatted numbers by plain ones. A cell that the policy names, as in
// `when: { quota: custom }`, stays as it is.
func (c *tableColumn) readNumbers(uses AttributeUses) {
	numbers, names := c.Numbers(c.value), uses.names()
	for _, e := range c.entries {
		cell := e.row.Cell(c.value)
		if cell == "" {
			continue
		}
		number, err := numbers.Read(cell)
		shown := yamlfile.Quote(cell)
		switch {
		case errors.Is(err, table.ErrAmbiguous):
			c.report(yamlfile.Error, e.row, c.value, "write the number without separators, such as 5000",
				"%s is ambiguous: the mark can separate thousands or decimals", shown)
		case err == nil && uses.AtMost != "" && number[0] == '-':
			c.report(yamlfile.Warning, e.row, c.value, "write 0 to deny all requests, or leave the cell empty",
				"%s is negative, so the `else` limit applies", shown)
		case err == nil:
			c.source.Rows[e.key] = strings.Clone(number)
		case slices.Contains(names, c.d.normalizeCase(c.attribute, cell)):
		case uses.AtMost != "" && unlimitedCell.MatchString(cell):
			c.source.Rows[e.key] = highestCount
			c.report(yamlfile.Warning, e.row, c.value, "write a number, or add a rule with `limits: unlimited` and a `when` for this value",
				"%s is read as the highest limit, %s", shown, uses.AtMost)
		case uses.AtMost != "":
			c.report(yamlfile.Warning, e.row, c.value, "write a number, or leave the cell empty",
				"%s is not a number, so the `else` limit applies", shown)
		default:
			c.report(yamlfile.Warning, e.row, c.value, "write a number, or leave the cell empty",
				"%s is not a number, but an expression converts it to one", shown)
		}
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
