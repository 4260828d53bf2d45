package table

import (
	"iter"
	"slices"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file serves commands that ask about one request (Options.OnDemand). Their columns start empty. A lookup
// scans the file for the rows that its key can match, and indexes those as any other rows.
//
// Such a table gives each request the same values, but it is not safe for concurrent use, and it cannot list its
// rows or find them by a value. It does not report conflicts or ambiguous values in the rows of other callers.

// maxReadInFull is the size up to which a file is indexed anyway. That takes milliseconds, and finds all errors.
const maxReadInFull = 1 << 20

// A selection has the rows of a file that have some keys. The columns with the same keys share one.
type selection struct {
	first *columnReader // of those columns. It scans the file.
	keys  []string
	rows  []tablefile.Row
}

// canWait reports whether a column's rows can be indexed when they are needed. That takes a key of one text.
func (c *columnReader) canWait() bool {
	return c.file.isSelective && len(c.By) == 1 && !c.isByNetwork()
}

// readLater leaves the column empty until a lookup.
func (c *columnReader) readLater() {
	c.selection = &selection{first: c}
	if i := slices.IndexFunc(c.file.columns, c.hasKeysOf); i >= 0 {
		c.selection = c.file.columns[i].selection
	}
	c.index, c.rows = &Column{keyIndex: new(keyIndex), pending: c}, c.Count
	c.file.lateProblems = c.file.d
}

// readFor indexes the rows that [Finder.Find] could find for a [Part], beside those of earlier keys.
func (c *columnReader) readFor(value, secret []byte) {
	s := c.selection
	before := len(s.keys)
	s.keys = yamlfile.AppendUnique(s.keys, string(value))
	if len(secret) > 0 {
		s.keys = yamlfile.AppendUnique(s.keys, string(secret), string(caller.AppendPlainHash(nil, secret)))
	}
	if len(s.keys) > before {
		s.first.selectRows()
	}
	if c.selected == len(s.rows) {
		return
	}
	c.selected = len(s.rows)
	*c.index = Column{keyIndex: new(keyIndex), pending: c}
	if err := c.indexRows(); err != nil {
		c.file.unreadable(err)
		return
	}
	c.checkValues()
}

// selectRows scans the file for the keys of the selection.
func (c *columnReader) selectRows() {
	s := c.selection
	s.rows = nil
	for row := range c.Rows() {
		row.Number = originalNumber(row, c.numbered)
		c.isData(row) // for its errors, because a separator in a cell may have shifted the caller's key
		if row.Comment || row.Cell(c.keys[0]) == "" {
			continue
		}
		if key, alias := c.textKey(row, 0); slices.Contains(s.keys, key) || (alias != "" && slices.Contains(s.keys, alias)) {
			row.Cells = slices.Clone(row.Cells)
			s.rows = append(s.rows, row)
		}
	}
}

// rowsToIndex returns all rows, or those that lookups have selected.
func (c *columnReader) rowsToIndex() iter.Seq[tablefile.Row] {
	if c.selection != nil {
		return slices.Values(c.selection.rows)
	}
	return c.Rows()
}

// LateErrors returns the errors that lookups have found in a policy's tables, which were read on demand.
func LateErrors(tables []*Table) (problems yamlfile.Problems) {
	var decoders []*yamlfile.Decoder // the files of a policy share one
	for _, t := range tables {
		if t.lateProblems != nil {
			decoders = yamlfile.AppendUnique(decoders, t.lateProblems)
		}
	}
	for _, d := range decoders {
		problems = append(problems, d.Finish().Of(yamlfile.Error)...)
	}
	return problems
}
