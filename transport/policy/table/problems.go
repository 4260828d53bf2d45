package table

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file reports the problems of a version, without its secrets and without repeating itself.

func (r *reader) unreadable(err error) bool {
	r.content = nil
	if r.hidesCells() {
		err = tablefile.WithoutQuotes(err)
	}
	return r.d.Errorf(r.At, "", "table %s: %s: %v", r.Name, r.shownAs, err)
}

// hidesCells reports whether messages must not quote the table. Nobody has checked a response before it reaches
// the log, and a faulty export can have a secret in any column.
func (r *reader) hidesCells() bool {
	return r.Origin != nil && !r.isLocalCopy && r.hasSecretKeys()
}

func (t *Table) hasSecretKeys() bool { return slices.ContainsFunc(t.sources, (*Source).hasSecretKey) }

// quote returns a cell as messages show it.
func (c *columnReader) quote(cell string) string {
	if c.file.hidesCells() {
		return "(hidden)"
	}
	return yamlfile.Quote(cell)
}

const (
	// maxRowProblems limits the rows reported for one kind of problem, because a wrong format
	// affects every row.
	maxRowProblems = 5
	wholeRow       = -1
)

// report reports a problem with a cell, or with a wholeRow. The hint identifies the kind of problem.
func (c *columnReader) report(s yamlfile.Severity, row, column int, hint, format string, args ...any) {
	c.problems[hint]++
	if c.problems[hint] > maxRowProblems+1 {
		return
	}
	position := fmt.Sprintf("table %s: row %d", yamlfile.Quote(c.file.Name), row)
	if column != wholeRow {
		position += ", column " + c.Header.Cell(column)
	}
	message := position + ": " + fmt.Sprintf(format, args...)
	if c.problems[hint] > maxRowProblems {
		message += " (further rows with this problem are not listed)"
	}
	c.file.once(s, c.At, hint, message)
}

func (r *reader) once(s yamlfile.Severity, at *yaml.Node, hint, message string) {
	if !r.reported[message] {
		r.reported[message] = true
		r.findings = append(r.findings, finding{s, at, hint, message})
		r.d.At(s, at, hint, "%s", message)
	}
}

// reportValue reports a problem with a value, at the first row that has it.
func (c *columnReader) reportValue(s yamlfile.Severity, value int, hint, format string, args ...any) {
	c.report(s, int(c.index.firstRows[value]), c.value, hint, format, args...)
}

// ReportOfOrigin returns a problem at the table's entry in the policy.
func (t *Table) ReportOfOrigin(s yamlfile.Severity, hint, message string) yamlfile.Problems {
	d := t.decoder.Again()
	d.At(s, t.At, hint, "table %s: %s", yamlfile.Quote(t.Name), message)
	return d.Finish()
}

func shortened(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxBytes], "") + "..."
}
