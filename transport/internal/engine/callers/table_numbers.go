package callers

import (
	"errors"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/internal/engine/table"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// This file replaces the formatted numbers of a column by plain ones, for every feature
// that reads one. A cell that the policy names, as in `when: { quota: custom }`, stays as it is.

var unlimitedCell = regexp.MustCompile(`^(?i:unlimited|no limit|infinit[ey]|inf|∞)$`)

// highestCount is more than any `at_most`, which caps it.
const highestCount = "4294967295"

const numberHint = "write a number, or leave the cell empty"

// readNumbers reads the column as numbers. integers says that an expression converts it with int().
func (c *tableColumn) readNumbers(uses AttributeUses, integers bool) {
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
			c.source.Rows[e.key] = strings.Clone(c.checkNumber(e.row, number, uses, integers))
		case slices.Contains(names, c.d.normalizeCase(c.attribute, cell)):
		case uses.AtMost != "" && unlimitedCell.MatchString(cell):
			c.source.Rows[e.key] = highestCount
			c.report(yamlfile.Warning, e.row, c.value, "write a number, or add a rule with `limits: unlimited` and a `when` for this value",
				"%s is read as the highest limit, %s", shown, uses.AtMost)
		case uses.AtMost != "":
			c.report(yamlfile.Warning, e.row, c.value, numberHint, "%s is not a number, so the `else` limit applies", shown)
		case uses.Weight:
			c.report(yamlfile.Warning, e.row, c.value, numberHint, "%s is not a number, so the weight is 1", shown)
		default:
			c.report(yamlfile.Warning, e.row, c.value, numberHint, "%s is not a number, but an expression converts it to one", shown)
		}
	}
}

// checkNumber warns of a number that a use cannot take as it is, and returns its text for that use.
func (c *tableColumn) checkNumber(row table.Row, number string, uses AttributeUses, integers bool) string {
	value, _ := strconv.ParseFloat(number, 64)
	shown := yamlfile.Quote(row.Cell(c.value))
	if weight := min(max(math.Ceil(value), 1), bucket.MaxWeight); uses.Weight && weight != value {
		c.report(yamlfile.Warning, row, c.value, "write a whole number from 1 to "+strconv.Itoa(bucket.MaxWeight)+"; only the ratios matter",
			"%s is read as the weight %v", shown, weight)
	}
	if !integers || !strings.ContainsAny(number, ".eE") {
		return number
	}
	if value != math.Trunc(value) {
		c.report(yamlfile.Warning, row, c.value, "write a whole number, or convert it with double()",
			"%s has a fraction, but an expression converts it with int()", shown)
		return number
	}
	return strconv.FormatFloat(value, 'f', 0, 64)
}
